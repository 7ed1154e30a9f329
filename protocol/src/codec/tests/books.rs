//! The bytes of the books. Fields of one type have different values, so that an exchange of two shows.

use std::fmt::Debug;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::hex;
use crate::billing::books::{Booking, Change, Condition};
use crate::billing::customers::{
    Customer, Debt, Details, Dunning, Next, Purchase, Row, Subscription, Sums,
};
use crate::billing::entries::{Entry, Kind};
use crate::billing::payments::{self, Decline, Dispute, Method, Order, Payment, Source};
use crate::billing::terms::{Party, Terms};
use crate::billing::{Booked, Invoice, Item, Line, Status, UnitPrice};
use crate::codec::{decode, encode, encode_part};
use crate::plans::{BuiltInPlan, Overrides};
use crate::prices::Meter;
use crate::records::Write;
use crate::records::timers::Queue;
use crate::tenants::{Standing, Tenant};
use crate::time::Month;
use crate::{Command, Name, TenantId, Time, nodes};

const MONTH: Month = Month { year: 27, month: 3 };

#[test]
fn the_books_keep_their_bytes() {
    let entry = Entry {
        number: 1,
        at: Time(2),
        invoice: Some(4),
        payment: Some("p".into()),
        ..Kind::Lost.entry(3, "n")
    };
    let written = [
        bytes(&Command::Terms(terms())),
        bytes(&nodes::Command::SetTerms(terms())),
        bytes(&Write::Book(Booking { condition: Condition::Announced(9), changes: changes() })),
        bytes(&customer()),
        bytes(&Invoice { booked: Some(Box::new(booked())), ..invoice(Status::Void) }),
        bytes(&tenant()),
        bytes(&entry),
        bytes(&([Kind::Invoiced, Kind::Paid, Kind::Received, Kind::PlanChanged], Kind::NEW)),
        bytes(&(payments::Status::ALL, [Source::Checkout, Source::Link, Source::Manual])),
        bytes(&([Dispute::Open, Dispute::Won], Condition::Revision(9), Queue::Customers)),
        serde_json::to_string(&payment()).unwrap(),
    ];
    assert_eq!(written.to_vec(), include_str!("books.txt").lines().collect::<Vec<_>>());
}

#[test]
fn an_invoice_without_books_keeps_its_released_bytes() {
    for (status, tag) in
        [(Status::Draft, "00"), (Status::Open, "01"), (Status::Paid(Time(9)), "0209")]
    {
        assert_eq!(bytes(&invoice(status)), format!("011b030203{tag}0100040605"));
    }
}

fn bytes<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: &T) -> String {
    assert_eq!(&decode::<T>(&encode(value).unwrap()).unwrap(), value);
    hex(&encode_part(value).unwrap())
}

fn party() -> Party {
    Party { name: "n".into(), address: "a".into(), tax_id: "t".into(), email: "e".into() }
}

fn details() -> Details {
    Details { buyer: party(), tax_rate: 19, tax_note: "x".into(), is_exempt: true }
}

fn method() -> Method {
    Method { id: "i".into(), kind: "k".into(), label: "l".into() }
}

fn terms() -> Box<Terms> {
    Box::new(Terms {
        version: 2,
        currency: "EUR".into(),
        seller: party(),
        footer: "f".into(),
        collects: true,
        due_days: 3,
        grace_days: 4,
        retry_days: vec![5],
        notice_days: 6,
        minimum_minor: 7,
        events_tenant: Some(TenantId(8)),
    })
}

fn payment() -> Payment {
    Payment {
        id: "p".into(),
        status: payments::Status::Processing,
        order: Order {
            amount_minor: 9,
            order_id: "o".into(),
            invoice: Some("v".into()),
            plan: Name::parse("gold").ok(),
        },
        url: Some("u".into()),
        return_url: "r".into(),
        created_at: Time(1),
        confirmed_at: Some(Time(2)),
        currency: Some("EUR".into()),
        source: Source::Charge(method()),
        renewed_at: Some(Time(3)),
        customer: Some("c".into()),
        session: Some("s".into()),
        intent: Some("i".into()),
        failure: Some(Decline { code: "d".into(), is_final: true }),
        refunded_minor: 4,
        dispute: Some(Dispute::Lost { amount_minor: 5 }),
    }
}

fn changes() -> Vec<Change> {
    let plan = Box::new(BuiltInPlan::Trial.plan());
    vec![
        Change::Payment { payment: Box::new(payment()), reason: "r".into() },
        Change::Forget("p".into()),
        Change::Void { invoice: 1, reason: "r".into() },
        Change::Credit { invoice: 1, amount_minor: 2, reason: "r".into() },
        Change::Details(Box::new(details())),
        Change::Cap(Some(3)),
        Change::ProviderId("c".into()),
        Change::Method { method: Some(method()), at: Time(4) },
        Change::Choose(plan.clone()),
        Change::Buy(plan),
        Change::Cancel,
        Change::Review,
        Change::Filed { announced: 5, saved: Some(6) },
        Change::Rest { until: Some(Time(7)) },
        Change::Restore(vec![8]),
    ]
}

fn customer() -> Customer {
    let subscription = Subscription {
        next: Some(Next::End),
        new_prices_from: Some(MONTH),
        purchase: Some(Purchase { day: 3, used: [(Meter::Pages, 4)].into(), carried_minor: 5 }),
        is_cancelled: true,
        noticed_trial_end: Some(Time(6)),
    };
    let sums = Sums {
        invoiced_minor: 1,
        paid_minor: 2,
        credited_minor: 3,
        open_minor: 4,
        revenue_minor: 5,
        received_minor: 6,
        returned_minor: 7,
    };
    let rows = [
        Row::Customer,
        Row::Invoice(1),
        Row::Period(2),
        Row::Credit(3),
        Row::Payment("p".into()),
        Row::Entry(4),
    ];
    Customer {
        revision: 1,
        name: "n".into(),
        details: details(),
        provider_id: Some("c".into()),
        method: Some(method()),
        method_at: Time(2),
        subscription,
        debts: [(7, Debt { amount_minor: 8, due_at: Some(Time(9)), is_collected: true })].into(),
        live: ["p".to_owned()].into(),
        processing_minor: 10,
        prepaid: [(11, 12)].into(),
        dunning: Dunning { declines: 13, charge_at: Some(Time(14)), reminded_at: Some(Time(15)) },
        months: [(MONTH, sums)].into(),
        invoices: 16,
        entries: 17,
        announced: 18,
        unsaved: rows.into(),
    }
}

fn invoice(status: Status) -> Invoice {
    let lines = vec![Line { item: Item::Base, quantity: 4, amount_minor: 6 }];
    Invoice {
        number: 1,
        month: MONTH,
        starts_at: Time(2),
        ends_at: Time(3),
        status,
        lines,
        credit_minor: 5,
        booked: None,
    }
}

fn booked() -> Booked {
    Booked {
        sequence: 2,
        currency: "EUR".into(),
        seller: party(),
        details: details(),
        footer: "f".into(),
        plan: Some("p".into()),
        rates: vec![UnitPrice {
            item: Item::Allowance,
            quantity: 3,
            unit_micros: 4,
            is_average: true,
        }],
        issued_at: Time(5),
        due_at: Some(Time(6)),
        tax_minor: 7,
        is_collected: true,
        paid_minor: 8,
        granted_minor: 9,
        waived_minor: 10,
        refunded_minor: 11,
    }
}

fn tenant() -> Tenant {
    Tenant {
        id: TenantId(1),
        name: Name::parse("acme").unwrap(),
        plan: BuiltInPlan::Trial.plan(),
        overrides: Overrides::default(),
        domain: None,
        time_zone: None,
        region: None,
        model: None,
        suspended: false,
        created_at: Time(2),
        updated_at: Time(3),
        trial_ends_at: Some(Time(4)),
        version: 5,
        ip_allow: Default::default(),
        standing: Standing { is_unpaid: true, renews: false, cap_minor: Some(6) },
    }
}
