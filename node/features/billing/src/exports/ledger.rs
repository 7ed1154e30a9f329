//! Reads the days and priorities of a meter's units from the ledger. Only the newest day of a meter can still grow, so
//! a [`Position`] tells the exported units from all others.

use std::collections::BTreeMap;

use protocol::TenantId;
use protocol::billing::{Item, Query, Report, RowId};
use protocol::prices::{Meter, Urgency};
use serde::{Deserialize, Serialize};
use web::app::App;
use web::error::{Problem, internal};

use crate::reports;

const PAGE_ROWS: u32 = 500;

/// A day of the tenant, or its part in one period.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Day {
    period: u64,
    pub(super) number: u32,
}

/// The units of one day and one priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Usage {
    pub(super) day: Day,
    pub(super) urgency: Urgency,
    pub(super) units: u64,
}

/// The end of the units that an export has taken: all of earlier days, and these of its day.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Position {
    day: Day,
    taken: BTreeMap<Urgency, u64>,
}

type Sums = BTreeMap<Day, BTreeMap<Urgency, u64>>;

impl Position {
    /// The position after the oldest units of a meter.
    pub(super) async fn after(
        app: &App,
        tenant: TenantId,
        meter: Meter,
        units: u64,
    ) -> Result<Self, Problem> {
        Ok(Self::skipping(units, Self::default().read(app, tenant, meter).await?))
    }

    /// The usage after it, the oldest first.
    pub(super) async fn read(
        &self,
        app: &App,
        tenant: TenantId,
        meter: Meter,
    ) -> Result<Vec<Usage>, Problem> {
        // A day that has ended between two pages may have grown in the first. The second reading has all of it.
        let first = sums_from(app, tenant, meter, self.day).await?;
        let Some((newest, _)) = first.last_key_value().filter(|_| first.len() > 1) else {
            return Ok(self.rest_of(&first));
        };
        let mut second = sums_from(app, tenant, meter, self.day).await?;
        second.retain(|day, _| day <= newest);
        Ok(self.rest_of(&second))
    }

    pub(super) fn take(&mut self, usage: Usage) {
        if usage.day != self.day {
            *self = Self { day: usage.day, taken: BTreeMap::new() };
        }
        *self.taken.entry(usage.urgency).or_default() += usage.units;
    }

    fn skipping(mut left: u64, all: Vec<Usage>) -> Self {
        let mut position = Self::default();
        for usage in all {
            if left == 0 {
                break;
            }
            let units = usage.units.min(left);
            position.take(Usage { units, ..usage });
            left -= units;
        }
        position
    }

    fn rest_of(&self, sums: &Sums) -> Vec<Usage> {
        let mut rest = Vec::new();
        for (&day, sums) in sums.range(self.day..) {
            for (&urgency, sum) in sums {
                let taken = self.taken.get(&urgency).copied().filter(|_| day == self.day);
                let units = sum.saturating_sub(taken.unwrap_or(0));
                rest.extend((units > 0).then_some(Usage { day, urgency, units }));
            }
        }
        rest
    }
}

async fn sums_from(app: &App, tenant: TenantId, meter: Meter, from: Day) -> Result<Sums, Problem> {
    let item = Item::Usage(meter);
    let start_of = |period: u64| RowId { item, ..RowId::first_of(period) };
    let mut after = RowId { day: from.number, ..start_of(from.period) };
    let mut sums = Sums::new();
    loop {
        let query = Query::Ledger { after: Some(after), limit: PAGE_ROWS };
        let Report::Ledger(rows) = reports::report(app, tenant, query).await? else {
            return Err(internal(()));
        };
        for (row, amount) in &rows {
            let Some(unit) = row.unit.filter(|_| row.item == item) else { continue };
            let of_day = sums.entry(Day { period: row.period, number: row.day }).or_default();
            *of_day.entry(unit.urgency).or_default() += amount.quantity;
        }
        let Some(&(last, _)) = rows.get(PAGE_ROWS as usize - 1) else { return Ok(sums) };
        // The rows of other meters are skipped.
        after = last.max(start_of(last.period + u64::from(last.item > item)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: Day = Day { period: 1, number: 30 };
    const SECOND: Day = Day { period: 2, number: 31 };

    fn sums() -> Sums {
        let of_day = BTreeMap::from([(Urgency::Normal, 3), (Urgency::Urgent, 2)]);
        Sums::from([(FIRST, of_day.clone()), (SECOND, of_day)])
    }

    fn after(units: u64) -> Position {
        Position::skipping(units, Position::default().rest_of(&sums()))
    }

    #[test]
    fn the_total_of_an_earlier_release_leaves_exactly_the_other_units() {
        for reached in 0..=11 {
            let left: u64 = after(reached).rest_of(&sums()).iter().map(|it| it.units).sum();
            assert_eq!(left, 10_u64.saturating_sub(reached));
        }
    }

    #[test]
    fn normal_units_after_urgent_ones_stay_normal() {
        let mut sums = sums();
        sums.entry(SECOND).or_default().insert(Urgency::Normal, 4);
        let new = Usage { day: SECOND, urgency: Urgency::Normal, units: 1 };
        assert_eq!(after(10).rest_of(&sums), [new]);
    }
}
