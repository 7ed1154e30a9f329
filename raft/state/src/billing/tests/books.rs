//! A second calculation of invoices, from a list of acknowledged calls. It follows the manual, prices each unit by
//! itself, and uses no function of the product that deals with money.

use std::collections::BTreeMap;

use protocol::Time;
use protocol::jobs::Priority;
use protocol::plans::Plan;
use protocol::prices::Meter;
use protocol::time::Month;

use super::DAY_MS;

/// A call that the state machine has accepted.
#[derive(Debug, Clone)]
pub(super) enum Call {
    /// One request with its work. The last `cached` units came from the cache.
    Work {
        meter: Meter,
        quantity: u64,
        cached: u64,
        priority: Priority,
    },
    Store {
        mib: u64,
    },
    Plan(Box<Plan>),
    Zone {
        offset_ms: i64,
    },
    Credit {
        cents: u64,
        expires_at: Option<u64>,
    },
    Close,
    /// Only moves the clock.
    Look,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Bill {
    pub(super) month: Month,
    /// The name, the quantity and the cents of each line.
    pub(super) lines: Vec<(&'static str, u64, u64)>,
    pub(super) credit: u64,
}

#[derive(Default)]
pub(super) struct Books {
    pub(super) bills: Vec<Bill>,
    /// The money that is left of each credit, and its expiry.
    pub(super) credits: Vec<(u64, u64)>,
    plan: Option<Plan>,
    offset_ms: i64,
    day: Option<u64>,
    mib: u64,
    used: BTreeMap<Meter, u64>,
    spent: u64,
    /// The monthly fee of each day that has paid it since the last bill.
    fees: Vec<u64>,
    last_day_with_fee: u64,
    /// The price of each unit since the last bill.
    prices: BTreeMap<Meter, Vec<u64>>,
    has_price_list: bool,
}

impl Books {
    pub(super) fn of(calls: &[(u64, Call)]) -> Self {
        let mut books = Self::default();
        for (at, call) in calls {
            books.move_to(*at);
            books.enter(*at, call);
        }
        books
    }

    fn plan(&self) -> &Plan {
        self.plan.as_ref().unwrap()
    }

    fn month(&self) -> Month {
        Time(self.day.unwrap() * DAY_MS).month()
    }

    fn move_to(&mut self, at: u64) {
        let today = at.saturating_add_signed(self.offset_ms) / DAY_MS;
        for day in *self.day.get_or_insert(today)..today {
            self.pay_fee();
            self.count(Meter::StoredMibDays, self.mib, 0, Priority::Normal);
            if Time((day + 1) * DAY_MS).month() != self.month() {
                if !self.fees.is_empty() || !self.prices.is_empty() {
                    self.close(((day + 1) * DAY_MS).saturating_add_signed(-self.offset_ms));
                }
                self.used.clear();
                self.spent = 0;
            }
            self.day = Some(day + 1);
        }
    }

    fn enter(&mut self, at: u64, call: &Call) {
        match *call {
            Call::Work { meter, quantity, cached, priority } => {
                let before = self.spent;
                self.count(Meter::Requests, 1, 0, Priority::Normal);
                self.count(meter, quantity, cached, priority);
                let budget = self.plan().limits.budget.map_or(u64::MAX, |cents| cents * 10_000);
                assert!(self.spent == before || self.spent <= budget, "over the budget at {at}");
            }
            Call::Store { mib } => self.mib = mib,
            Call::Plan(ref plan) => self.plan = Some(Plan::clone(plan)),
            Call::Zone { offset_ms } => self.offset_ms = offset_ms,
            Call::Credit { cents, expires_at } => {
                self.credits.push((cents, expires_at.unwrap_or(u64::MAX)));
            }
            Call::Close => {
                self.pay_fee();
                self.close(at);
            }
            Call::Look => {}
        }
    }

    fn pay_fee(&mut self) {
        let fee = self.plan().pricing.base_minor;
        if self.day != Some(self.last_day_with_fee) && fee > 0 {
            self.fees.push(fee);
        }
        self.last_day_with_fee = self.day.unwrap();
    }

    fn count(&mut self, meter: Meter, quantity: u64, cached: u64, priority: Priority) {
        for unit in 0..quantity {
            let number = self.used.get(&meter).map_or(1, |used| used + 1);
            self.used.insert(meter, number);
            let Some(mut micros) = self.list_price(meter, number) else { continue };
            let plan = self.plan();
            if unit >= quantity - cached {
                micros = micros.min(plan.cached_price_micros);
            }
            let percent = match priority {
                Priority::Urgent => plan.pricing.urgent_percent,
                Priority::High => plan.pricing.high_percent,
                Priority::Normal | Priority::Low => None,
            };
            micros = (micros * u64::from(percent.unwrap_or(100))).div_ceil(100);
            self.has_price_list |= !plan.pricing.prices.is_empty();
            self.spent += micros;
            self.prices.entry(meter).or_default().push(micros);
        }
    }

    /// The price of the unit with this number in its month; `None` if it is on no invoice.
    fn list_price(&self, meter: Meter, number: u64) -> Option<u64> {
        let plan = self.plan();
        let Some(price) = plan.pricing.prices.get(&meter) else {
            let has_unit_price = matches!(meter, Meter::Documents | Meter::Pages);
            return (has_unit_price && plan.price_micros > 0).then_some(plan.price_micros);
        };
        assert!(number <= price.limit.unwrap_or(u64::MAX), "over the limit of {meter}");
        let mut tiers = price.tiers.iter();
        let tier = tiers.find(|it| it.up_to.is_none_or(|last| number <= price.included + last));
        Some(tier.filter(|_| number > price.included).map_or(0, |tier| tier.unit_micros))
    }

    fn close(&mut self, at: u64) {
        let month = self.month();
        let mut lines = Vec::new();
        let fees = std::mem::take(&mut self.fees);
        if !fees.is_empty() {
            let days = month.days().end - month.days().start;
            let cents = (2 * fees.iter().sum::<u64>() + days) / (2 * days);
            lines.push(("base", fees.len() as u64, cents));
        }
        let has_price_list = std::mem::take(&mut self.has_price_list);
        let mut all_micros = 0_u64;
        let mut all_cents = 0;
        for (meter, prices) in std::mem::take(&mut self.prices) {
            let micros: u64 = prices.iter().sum();
            all_micros += micros;
            let rounded_up = all_micros.div_ceil(10_000).saturating_sub(all_cents);
            let cents = if has_price_list { (micros + 5_000) / 10_000 } else { rounded_up };
            all_cents += cents;
            lines.push((meter.name(), prices.len() as u64, cents));
        }
        let credit = self.use_credits(lines.iter().map(|(.., cents)| cents).sum(), at);
        self.bills.push(Bill { month, lines, credit });
    }

    fn use_credits(&mut self, due: u64, at: u64) -> u64 {
        let mut paid = 0;
        while paid < due {
            let usable = self.credits.iter_mut().filter(|(left, end)| *left > 0 && *end >= at);
            let Some((left, _)) = usable.min_by_key(|(_, end)| *end) else { break };
            let part = (due - paid).min(*left);
            *left -= part;
            paid += part;
        }
        paid
    }
}
