//! Seeded histories of a customer: its money adds up, no closed invoice changes, and a restore loses nothing.

use std::collections::BTreeSet;

use protocol::billing::books::Change;
use protocol::billing::customers::{Details, Sums};
use protocol::billing::entries::Kind;
use protocol::billing::payments::{self, Dispute, Payment};
use protocol::billing::{Booked, Invoice, Status};
use protocol::plans::Plan;

use super::lasting::{restore, save};
use super::shop::{Shop, TENANT, card, metered};
use super::{Call, DAY_MS, Dice, plans};

struct History {
    shop: Shop,
    dice: Dice,
    /// As the provider has them.
    payments: Vec<Payment>,
}

#[test]
fn money_adds_up_and_closed_invoices_never_change() {
    let mut kinds = BTreeSet::new();
    for seed in 0..24 {
        let shop = Shop::new(&Plan { trial_days: Some(14), ..metered() });
        let backup = shop.shard.machine.clone();
        let mut history = History { shop, dice: Dice(seed), payments: Vec::new() };
        let mut journal = Vec::new();
        for step in 0..100 {
            let invoices = closed(&history.shop);
            let entries = history.shop.entries();
            history.step();
            let place = format!("seed {seed}, step {step}");
            history.check_money(&place);
            assert!(closed(&history.shop).starts_with(&invoices), "{place}");
            assert!(history.shop.entries().starts_with(&entries), "{place}");
            journal.extend(save(&mut history.shop));
            if step == 70 {
                restore(&mut history.shop, &backup, &journal);
            }
        }
        kinds.extend(history.shop.entries().iter().map(|it| it.kind.name()));
    }
    let unseen: Vec<_> = Kind::NEW.into_iter().filter(|it| !kinds.contains(it.name())).collect();
    assert_eq!(unseen, [Kind::Repriced]);
}

/// The invoices without the fields that settle them.
fn closed(shop: &Shop) -> Vec<Invoice> {
    let unsettled = |it: Invoice| {
        let booked = Booked {
            paid_minor: 0,
            granted_minor: 0,
            waived_minor: 0,
            refunded_minor: 0,
            ..*it.booked.unwrap()
        };
        Invoice { status: Status::Open, booked: Some(Box::new(booked)), ..it }
    };
    shop.invoices().into_iter().map(unsettled).collect()
}

impl History {
    fn step(&mut self) {
        let Self { shop, dice, payments } = self;
        let amount_minor = 1 + dice.below(3_000);
        let invoice = 1 + dice.below(shop.customer().invoices + 1);
        let is_heads = dice.below(2) == 0;
        match dice.below(24) {
            0..4 => shop.wait_days(dice.below(20)),
            // A tenant that is locked out is refused.
            4..6 => drop(shop.scan(1 + dice.below(20))),
            6 => shop.shard.call(TENANT, Call::Close).unwrap(),
            7 => shop.grant(amount_minor, is_heads.then_some(shop.shard.now + 9 * DAY_MS)),
            8 => shop.void(invoice),
            9 => shop.book(Change::Credit { invoice, amount_minor, reason: String::new() }),
            10..12 => shop.choose(dice.one_of(&plans()).clone()),
            12 => shop.book(Change::Cancel),
            13 => shop.set_method(is_heads.then(card)),
            14 => {
                let tax_rate = dice.below(250_000) as u32;
                shop.book(Change::Details(Box::new(Details { tax_rate, ..Details::default() })));
            }
            15..21 if !payments.is_empty() => {
                let at = dice.below(payments.len() as u64) as usize;
                move_on(&mut payments[at], dice);
                shop.report(payments[at].clone());
            }
            _ => {
                let status =
                    *dice.one_of(&[payments::Status::Processing, payments::Status::Confirmed]);
                let payment =
                    Payment { status, ..shop.payment(amount_minor, is_heads.then_some(invoice)) };
                shop.report(payment.clone());
                payments.push(payment);
            }
        }
    }

    fn check_money(&self, place: &str) {
        let shop = &self.shop;
        let balance = shop.statement().balance;
        let sums = balance.sums;
        let kept: u64 = self.payments.iter().map(Payment::kept_minor).sum();
        assert_eq!(sums.received_minor - sums.returned_minor, kept, "{place}");
        assert_eq!(sums.paid_minor + balance.prepaid_minor, kept, "{place}");
        assert_eq!(
            sums.paid_minor + sums.credited_minor + sums.open_minor,
            sums.invoiced_minor,
            "{place}"
        );

        let of_invoices = shop.invoices().iter().map(Sums::of).fold(Sums::default(), Sums::plus);
        assert_eq!(Sums { received_minor: 0, returned_minor: 0, ..sums }, of_invoices, "{place}");
        let debts: u64 = shop.customer().debts.values().map(|it| it.amount_minor).sum();
        assert_eq!(debts, sums.open_minor, "{place}");
        assert!(debts == 0 || balance.prepaid_minor == 0, "{place}");

        let slow = self.payments.iter().filter(|it| it.status == payments::Status::Processing);
        let processing: u64 = slow.map(|it| it.order.amount_minor).sum();
        assert_eq!(balance.processing_minor, processing, "{place}");
        assert!(balance.suspended == 0 || balance.overdue_minor >= processing + 50, "{place}");
    }
}

/// Gives a payment its next state at the provider. A refund can also fail.
fn move_on(payment: &mut Payment, dice: &mut Dice) {
    let amount_minor = dice.below(payment.order.amount_minor + 1);
    if payment.status != payments::Status::Confirmed {
        payment.status = *dice.one_of(&[payments::Status::Failed, payments::Status::Confirmed]);
    } else if dice.below(2) == 0 {
        payment.refunded_minor = amount_minor;
    } else {
        payment.dispute =
            Some(*dice.one_of(&[Dispute::Open, Dispute::Won, Dispute::Lost { amount_minor }]));
    }
}
