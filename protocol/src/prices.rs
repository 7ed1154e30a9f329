//! Meters, and the prices that a plan sets for them. Invariant: amounts are integers, and a price per unit is rounded
//! up once, so the cost of some units does not depend on how they are divided into requests or tasks.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::versions::ProtocolRange;

/// Millionths of a US dollar in a cent.
pub const CENT_MICROS: u64 = 10_000;

/// A kind of work that is counted. A new meter goes to the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Meter {
    Requests,
    Documents,
    Searches,
    Answers,
    Redlines,
    Pages,
    Analyses,
    StoredMibDays,
    OcrPages,
}

impl Meter {
    /// Every meter, in the order of the lines of an invoice.
    pub const ALL: [Self; 9] = [
        Self::Requests,
        Self::Documents,
        Self::Searches,
        Self::Answers,
        Self::Redlines,
        Self::Pages,
        Self::Analyses,
        Self::StoredMibDays,
        Self::OcrPages,
    ];

    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Requests => "requests",
            Self::Documents => "documents",
            Self::Searches => "searches",
            Self::Answers => "answers",
            Self::Redlines => "redlines",
            Self::Pages => "pages",
            Self::Analyses => "analyses",
            Self::StoredMibDays => "stored_mib_days",
            Self::OcrPages => "ocr_pages",
        }
    }

    /// The first protocol version that has it.
    #[must_use]
    pub fn protocol(self) -> u16 {
        if self == Self::OcrPages { ProtocolRange::BLOCKS } else { ProtocolRange::BILLING }
    }
}

impl std::fmt::Display for Meter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

/// A number for each meter. A missing one is 0.
pub type Counts = BTreeMap<Meter, u64>;

/// The prices of a plan besides its unit price.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pricing {
    /// The fee for a whole month, in cents.
    pub base_minor: u64,
    /// The price of jobs with high priority, in percent; `None` is 100.
    pub high_percent: Option<u16>,
    pub urgent_percent: Option<u16>,
    pub prices: BTreeMap<Meter, Price>,
}

/// The price and the limit of one meter, for a calendar month.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Price {
    /// The first units, which are free.
    pub included: u64,
    /// It counts the included units too.
    pub limit: Option<u64>,
    pub tiers: Vec<Tier>,
}

/// The price of the units after the previous tier.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tier {
    /// The last unit of the tier, counted from the first one that is not included.
    pub up_to: Option<u64>,
    pub unit_micros: u64,
}

/// How the lines of an invoice become cents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Rounding {
    /// The sum of all usage is rounded up, as `GET /v1/usage` does. Plans without `prices` have this.
    SumUp,
    LinesHalfUp,
}

/// The surcharge that the priority of a job may have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Urgency {
    #[default]
    Normal,
    High,
    Urgent,
}

/// The properties of some work that decide about its price.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Unit {
    pub meter: Meter,
    pub urgency: Urgency,
    /// Its share of the plan's unit price, which applies if the meter has no price. An embedding also has this share of
    /// the tiers of documents.
    pub percent: u16,
}

impl Unit {
    /// Work that is answered at once. Only documents and pages have the unit price.
    #[must_use]
    pub fn of(meter: Meter) -> Self {
        let percent = if matches!(meter, Meter::Documents | Meter::Pages) { 100 } else { 0 };
        Self { meter, urgency: Urgency::Normal, percent }
    }

    /// Work that only a price of its meter can charge.
    #[must_use]
    pub fn without_unit_price(meter: Meter) -> Self {
        Self { percent: 0, ..Self::of(meter) }
    }
}

/// The prices that a plan has for a [`Unit`].
#[derive(Clone, Copy, Debug)]
pub struct Rate<'a> {
    /// `None`: each unit has the unit price.
    pub price: Option<&'a Price>,
    unit_micros: u64,
    cached_micros: u64,
    /// The factor of all prices, in hundredths of a percent.
    factor: u64,
}

impl Pricing {
    /// The rate of a unit in a plan with this unit price and this price of cached documents.
    #[must_use]
    pub fn rate(&self, unit: Unit, unit_micros: u64, cached_micros: u64) -> Rate<'_> {
        let price = self.prices.get(&unit.meter);
        // A surcharge, as for a rendered page, applies to every price.
        let has_share = price.is_none() || unit.meter == Meter::Documents || unit.percent > 100;
        let share = if has_share { unit.percent } else { 100 };
        let surcharge = match unit.urgency {
            Urgency::Normal => None,
            Urgency::High => self.high_percent,
            Urgency::Urgent => self.urgent_percent,
        };
        let factor = u64::from(share) * u64::from(surcharge.unwrap_or(100));
        Rate { price, unit_micros, cached_micros, factor }
    }
}

impl Price {
    /// The highest price of a unit.
    #[must_use]
    pub fn highest_micros(&self) -> u64 {
        self.tiers.iter().map(|tier| tier.unit_micros).max().unwrap_or(0)
    }

    /// The sum of `price` over the tiers of the `count` units that follow `used` ones.
    fn sum(&self, used: u64, count: u64, price: impl Fn(u64) -> u64) -> u64 {
        let mut from = used.saturating_sub(self.included);
        let end = used.saturating_add(count).saturating_sub(self.included);
        let mut sum = 0_u64;
        for tier in &self.tiers {
            let to = tier.up_to.unwrap_or(u64::MAX).clamp(from, end);
            sum = sum.saturating_add((to - from).saturating_mul(price(tier.unit_micros)));
            from = to;
        }
        sum
    }
}

impl Rate<'_> {
    /// The cost of `count` units that follow `used` ones in the month. The `cached` ones among them come last, and
    /// never cost more than others would.
    #[must_use]
    pub fn cost(&self, used: u64, count: u64, cached: u64) -> u64 {
        let fresh = count.saturating_sub(cached);
        let of_fresh = self.sum(used, fresh, u64::MAX);
        of_fresh.saturating_add(self.sum(used + fresh, count - fresh, self.cached_micros))
    }

    /// The units of [`Self::cost`], by their prices.
    #[must_use]
    pub fn units_by_price(&self, used: u64, count: u64, cached: u64) -> BTreeMap<u64, u64> {
        let end = used + count;
        let first_cached = end - cached.min(count);
        let mut borders = vec![used, first_cached, end];
        if let Some(price) = self.price {
            let tiers = price.tiers.iter().filter_map(|tier| tier.up_to).chain([0]);
            borders.extend(tiers.map(|it| it.saturating_add(price.included).clamp(used, end)));
        }
        borders.sort_unstable();
        borders.dedup();
        let mut units = BTreeMap::new();
        for pair in borders.windows(2) {
            *units.entry(self.cost(pair[0], 1, (pair[0] >= first_cached).into())).or_default() +=
                pair[1] - pair[0];
        }
        units
    }

    /// The most that one unit can cost.
    #[must_use]
    pub fn highest_micros(&self) -> u64 {
        self.scaled(self.price.map_or(self.unit_micros, Price::highest_micros))
    }

    /// The most that one cached document can cost.
    #[must_use]
    pub fn highest_cached_micros(&self) -> u64 {
        self.scaled(self.cached_micros).min(self.highest_micros())
    }

    /// Whether invoices have a line for these units.
    #[must_use]
    pub fn is_billed(&self) -> bool {
        self.price.is_some() || self.highest_micros() > 0
    }

    fn sum(&self, used: u64, count: u64, micros_max: u64) -> u64 {
        let each = |micros: u64| self.scaled(micros.min(micros_max));
        match self.price {
            Some(price) => price.sum(used, count, each),
            None => count.saturating_mul(each(self.unit_micros)),
        }
    }

    fn scaled(&self, micros: u64) -> u64 {
        micros.saturating_mul(self.factor).div_ceil(100 * 100)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pricing() -> Pricing {
        let tiers = vec![
            Tier { up_to: Some(5), unit_micros: 1_001 },
            Tier { up_to: None, unit_micros: 10 },
        ];
        let price = Price { included: 10, limit: None, tiers };
        let prices = [(Meter::Documents, price)].into();
        Pricing { urgent_percent: Some(250), prices, ..Pricing::default() }
    }

    #[test]
    fn tiers_count_from_the_first_unit_after_the_included_ones() {
        let pricing = pricing();
        let rate = pricing.rate(Unit::of(Meter::Documents), 7, 100);
        assert_eq!([10, 11, 15, 16].map(|count| rate.cost(0, count, 0)), [0, 1_001, 5_005, 5_015]);
        assert_eq!(rate.cost(9, 7, 7), 5 * 100 + 10);
        for cut in 0..=20 {
            assert_eq!(rate.cost(0, cut, 0) + rate.cost(cut, 20 - cut, 0), 5_055);
        }
    }

    #[test]
    fn a_meter_without_a_price_has_its_share_of_the_unit_price() {
        let pricing = pricing();
        let cost = |unit| pricing.rate(unit, 7, 0).cost(10, 2, 0);
        let urgent = |meter| Unit { urgency: Urgency::Urgent, ..Unit::of(meter) };
        assert_eq!(cost(Unit::of(Meter::Searches)), 0);
        assert_eq!(cost(Unit::of(Meter::Pages)), 14);
        assert_eq!(cost(urgent(Meter::Pages)), 2 * 18);
        assert_eq!(cost(urgent(Meter::Documents)), 2 * 2_503);
    }
}
