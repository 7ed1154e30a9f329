//! Selects the rows of a ledger for a range of time. Invariant: the bounds of an invoice select the rows of its period.

use std::ops::Range;

use base::calendar;
use protocol::billing::{Invoice, Query, Report, RowId};
use protocol::time::CommandTime;
use protocol::{Name, TenantId, Time};
use web::app::App;
use web::error::{Problem, internal};
use web::reads;

/// The newest invoices whose bounds count. The rows of older ones are selected by their days alone.
const INVOICES_MAX: u32 = 120;

/// The wanted rows. Days alone are too coarse: a period may be closed at noon, and a tenant may change its zone.
pub(crate) struct Selection {
    days: Range<u32>,
    /// The periods that may have a part of the time.
    periods: Range<u64>,
    /// The periods that lie within the time.
    whole_periods: Vec<u64>,
}

impl Selection {
    pub(crate) async fn read(
        app: &App,
        tenant: TenantId,
        times: &Range<Time>,
    ) -> Result<Self, Problem> {
        let (stored, _) = app.fetch(reads::tenant(tenant)).await?.value;
        let days = days_of(times, stored.time_zone.as_ref());
        let query = Query::Invoices { after: None, limit: INVOICES_MAX, ascending: false };
        let Report::Invoices(invoices) = app.fetch(reads::billing(tenant, query)).await?.value
        else {
            return Err(internal(()));
        };
        Ok(Self::new(times, days, &invoices))
    }

    pub(crate) fn contains(&self, row: &RowId) -> bool {
        self.whole_periods.contains(&row.period)
            || (self.periods.contains(&row.period) && self.days.contains(&row.day))
    }

    fn new(times: &Range<Time>, days: Range<u32>, invoices: &[Invoice]) -> Self {
        let mut periods = 0..u64::MAX;
        let mut whole_periods = Vec::new();
        for &Invoice { number, starts_at, ends_at, .. } in invoices {
            if ends_at <= times.start {
                periods.start = periods.start.max(number + 1);
            }
            if ends_at >= times.end {
                periods.end = periods.end.min(number + 1);
            }
            if times.contains(&starts_at) && ends_at <= times.end {
                whole_periods.push(number);
            }
        }
        Self { days, periods, whole_periods }
    }
}

/// The days of a zone that have a part of some time; those of UTC without a zone.
pub(crate) fn days_of(times: &Range<Time>, zone: Option<&Name>) -> Range<u32> {
    let day = |time: Time| {
        let local = CommandTime { offset: calendar::offset(zone, time), ..CommandTime::at(time) };
        local.day() as u32
    };
    day(times.start)..times.end.0.checked_sub(1).map_or(0, |last| day(Time(last)) + 1)
}

#[cfg(test)]
mod tests {
    use protocol::time::Month;
    use web::query::time;

    use super::*;

    #[test]
    fn the_bounds_of_a_month_select_its_days_in_any_zone() {
        for (zone, month, from, to) in [
            ("Asia/Tokyo", "2027-01", "2026-12-31T15:00:00Z", "2027-01-31T15:00:00Z"),
            ("Europe/Berlin", "2027-10", "2027-09-30T22:00:00Z", "2027-10-31T23:00:00Z"),
            ("America/Los_Angeles", "2027-03", "2027-03-01T08:00:00Z", "2027-04-01T07:00:00Z"),
            ("America/Los_Angeles", "2027-11", "2027-11-01T07:00:00Z", "2027-12-01T08:00:00Z"),
        ] {
            let times = time(from).unwrap()..time(to).unwrap();
            let days = days_of(&times, Some(&Name::parse(zone).unwrap()));
            let wanted = Month::parse(month).unwrap().days();
            assert_eq!(u64::from(days.start)..u64::from(days.end), wanted, "{zone}");
        }
    }
}
