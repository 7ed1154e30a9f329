//! Reads the base fee, the surcharges and the prices of meters in the body of a plan.

use protocol::prices::{Meter, Price, Pricing, Tier};
use web::json::{Item, Object};

/// Largest price of a unit: a thousand dollars. A larger one is a mistake.
pub(crate) const PRICE_MICROS_MAX: u64 = 1_000_000_000;
const BASE_MINOR_MAX: u64 = 99_999_999;
const PERCENT_MAX: u16 = 10_000;
const UNITS_MAX: u64 = 1_000_000_000_000;
const TIERS_MAX: usize = 16;

pub(crate) fn pricing(object: &mut Object<'_, '_>) -> Pricing {
    let base_minor = object.optional("base_minor", |fee| {
        fee.about("The fee for a whole month, in cents").integer(0..=BASE_MINOR_MAX)
    });
    let percents = object.optional("priority_percent", |item| {
        let item =
            item.named("PriorityPercent").about("The price of jobs by priority; 100 if absent");
        item.object(|of| {
            Some(
                ["high", "urgent"]
                    .map(|name| of.optional(name, |it| it.integer(100..=PERCENT_MAX))),
            )
        })
    });
    let prices = object.optional("prices", |item| {
        item.named("MeterPrices").about("Prices and limits for a calendar month").object(|of| {
            let priced = |meter: Meter| Some((meter, of.optional(meter.name(), price)?));
            let prices: std::collections::BTreeMap<_, _> =
                Meter::ALL.into_iter().filter_map(priced).collect();
            if prices.get(&Meter::StoredMibDays).is_some_and(|price| price.limit.is_some()) {
                of.mistake(
                    Meter::StoredMibDays.name(),
                    "takes no limit; max_stored_bytes limits storage",
                );
            }
            Some(prices)
        })
    });
    let [high_percent, urgent_percent] = percents.unwrap_or_default();
    Pricing {
        base_minor: base_minor.unwrap_or(0),
        high_percent,
        urgent_percent,
        prices: prices.unwrap_or_default(),
    }
}

fn price(item: Item<'_, '_>) -> Option<Price> {
    item.named("MeterPrice").object(|object| {
        let included =
            object.optional("included", |units| units.about("Free units").integer(0..=UNITS_MAX));
        let limit = object.nullable("limit", |units| {
            units.about("With the included units").integer(0..=UNITS_MAX)
        });
        let tiers = object.optional("tiers", |tiers| {
            tiers.about("Graduated; without any, the units are free").list(0..=TIERS_MAX, tier)
        });
        let price = Price {
            included: included.unwrap_or(0),
            limit: limit.flatten(),
            tiers: tiers.unwrap_or_default(),
        };
        if let Some(mistake) = gap_in(&price) {
            object.mistake("tiers", mistake);
        }
        Some(price)
    })
}

fn tier(item: Item<'_, '_>) -> Option<Tier> {
    item.named("PriceTier").object(|object| {
        let up_to = object.nullable("up_to", |units| {
            units
                .about("The last unit of the tier, counted after the included ones")
                .integer(1..=UNITS_MAX)
        });
        let unit_micros =
            object.required("unit_micros", |price| price.integer(0..=PRICE_MICROS_MAX));
        Some(Tier { up_to: up_to.flatten(), unit_micros: unit_micros? })
    })
}

/// The reason for which the tiers do not give each unit one price.
fn gap_in(price: &Price) -> Option<&'static str> {
    let end = |tier: &Tier| tier.up_to.unwrap_or(u64::MAX);
    if !price.tiers.is_sorted_by(|first, second| end(first) < end(second)) {
        return Some("must have ascending `up_to`, and only the last one may have none");
    }
    let last = price.included + price.tiers.last()?.up_to?;
    let is_covered = price.limit.is_some_and(|limit| limit <= last);
    (!is_covered).then_some("must end with a tier without `up_to`, or reach `limit`")
}
