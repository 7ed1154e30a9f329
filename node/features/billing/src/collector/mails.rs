//! The texts of the mails about invoices, payments and plans. They quote nothing that a tenant has written, because it
//! can name any address.

use protocol::billing::Invoice;
use protocol::billing::books::Statement;
use protocol::billing::entries::{Entry, Kind};
use protocol::billing::payments::Payment;
use protocol::billing::terms::amount;
use protocol::plans::Plan;
use protocol::tenants::Tenant;
use protocol::{Time, time};

/// All that the mail of an entry can name.
pub(super) struct Context<'a> {
    pub(super) statement: &'a Statement,
    pub(super) tenant: &'a Tenant,
    /// The tenant's plan with the prices for new customers.
    pub(super) listed: Option<Plan>,
    pub(super) invoice: Option<Invoice>,
    pub(super) payment: Option<Payment>,
    pub(super) link: Option<String>,
    pub(super) console: String,
}

pub(super) struct Letter {
    pub(super) subject: String,
    pub(super) text: String,
}

impl Context<'_> {
    /// `None` if the entry needs no mail, or a later one has outdated it.
    pub(super) fn letter(&self, entry: &Entry) -> Option<Letter> {
        let Statement { customer, terms, .. } = self.statement;
        let sum = self.money(entry.amount_minor);
        let number =
            self.invoice.as_ref().and_then(|it| it.reference(self.tenant.id)).unwrap_or_default();
        let plan = &entry.note;
        let pay = self.how_to_pay();
        let (subject, text) = match entry.kind {
            Kind::Invoiced if entry.amount_minor > 0 => {
                (format!("Invoice {number}"), self.invoice_text()?)
            }
            Kind::Received => {
                ("Payment received".into(), format!("Thank you for your payment of {sum}."))
            }
            Kind::Failed => self.failure(entry)?,
            Kind::Overdue => {
                let end = date(customer.suspends_at(terms)?);
                let owed = self.money(self.statement.balance.sums.open_minor);
                (
                    format!("Invoice {number} is overdue"),
                    format!(
                        "You owe {owed}, of which {sum} are overdue. Without a payment, your account is suspended on {end}.{pay}"
                    ),
                )
            }
            Kind::Suspended => (
                "Your account is suspended".into(),
                format!(
                    "You owe {sum}. Your data is kept, and a payment ends the suspension.{pay}"
                ),
            ),
            Kind::Resumed => (
                "Your account works again".into(),
                "The suspension for unpaid invoices has ended.".into(),
            ),
            Kind::Voided => (
                format!("Invoice {number} is void"),
                format!(
                    "Reason: {}\nMoney that you have paid for it counts for other invoices.",
                    entry.note
                ),
            ),
            Kind::Credited if entry.payment.is_none() => (
                format!("Credit for invoice {number}"),
                format!("We have credited {sum}. Reason: {}", entry.note),
            ),
            Kind::Refunded => (
                if number.is_empty() {
                    "Refund".into()
                } else {
                    format!("Refund for invoice {number}")
                },
                match &*entry.note {
                    "" => format!("We have refunded {sum}."),
                    reason => format!("We have refunded {sum}. Reason: {reason}"),
                },
            ),
            Kind::Recovered => (
                "Money has come back to your account".into(),
                format!(
                    "A refund or a chargeback of {sum} did not go through. The money counts for your invoices."
                ),
            ),
            Kind::Reopened => (
                format!("Invoice {number} is open again"),
                format!("Your bank has taken back {sum}.{pay}"),
            ),
            Kind::PlanChanged => (
                format!("Your plan is now {plan}"),
                format!("Its fee is {sum} a month, before tax."),
            ),
            Kind::Scheduled if plan.is_empty() => (
                "Your plan is cancelled".into(),
                "It ends with this month, whose invoice is your last.".into(),
            ),
            Kind::Scheduled => (
                format!("Your plan for next month is {plan}"),
                format!(
                    "Its fee is {sum} a month, before tax. {}",
                    self.prices_text().unwrap_or_default()
                ),
            ),
            Kind::Repriced => (format!("New prices for the plan {plan}"), self.prices_text()?),
            Kind::TrialEnding => (
                format!("Your trial ends on {}", date(self.tenant.trial_ends_at?)),
                self.trial_text(&sum),
            ),
            Kind::Invoiced
            | Kind::Credited
            | Kind::Paid
            | Kind::Granted
            | Kind::Disputed
            | Kind::Won
            | Kind::Lost
            | Kind::Cancelled => return None,
        };
        let seller = &terms.seller;
        let signature =
            [&seller.name, &seller.address, &seller.email, &terms.footer].map(String::as_str);
        let signature =
            Vec::from_iter(signature.into_iter().filter(|it| !it.is_empty())).join("\n");
        Some(Letter {
            subject,
            text: format!(
                "{text}\n\nYour invoices and your plan:\n{}\n\n{signature}\n",
                self.console
            ),
        })
    }

    fn invoice_text(&self) -> Option<String> {
        let Statement { customer, terms, .. } = self.statement;
        let invoice = self.invoice.as_ref()?;
        let booked = invoice.booked.as_ref()?;
        let lines = invoice.lines.iter().map(|line| (line.item.name(), line.amount_minor));
        let sums = [("tax", booked.tax_minor), ("paid by credits", invoice.credit_minor)]
            .into_iter()
            .filter(|(_, minor)| *minor > 0);
        let rows = lines.chain(sums).chain([("total", invoice.total_minor())]);
        let rows: Vec<_> =
            rows.map(|(name, minor)| format!("{name}: {}", self.money(minor))).collect();
        let next = if invoice.due_minor() == 0 {
            "Nothing is left to pay.".to_owned()
        } else if let Some(method) = customer.charges_at(terms).and(customer.method.as_ref()) {
            format!(
                "We charge {} to your {}.",
                self.money(customer.chargeable_minor()),
                method.label
            )
        } else if booked.is_collected && customer.late_from(terms, 0).is_none() {
            "This small amount is carried forward.".to_owned()
        } else {
            format!("It is due on {}.{}", date(booked.due_at?), self.how_to_pay())
        };
        Some(format!("Your invoice for {}:\n\n{}\n\n{next}", invoice.month, rows.join("\n")))
    }

    fn failure(&self, entry: &Entry) -> Option<(String, String)> {
        let Statement { customer, terms, .. } = self.statement;
        // A payment that never had a page has failed before the eyes of its payer.
        self.payment.as_ref().filter(|it| it.is_charge() || it.url.is_some())?;
        let sum = self.money(entry.amount_minor);
        let pay = self.how_to_pay();
        if entry.note == "authentication_required" {
            return Some((
                "Please confirm your payment".into(),
                format!("Your bank wants you to confirm the payment of {sum}.{pay}"),
            ));
        }
        let retry = customer
            .charges_at(terms)
            .map(|at| format!(" We try again on {}.", date(at)))
            .unwrap_or_default();
        Some((
            "Your payment has failed".into(),
            format!("The payment of {sum} has failed.{retry}{pay}"),
        ))
    }

    fn prices_text(&self) -> Option<String> {
        let subscription = &self.statement.customer.subscription;
        let stays = subscription.next.is_none() && !subscription.is_cancelled;
        let month = subscription.new_prices_from.filter(|_| stays)?;
        let [old, new] = [&self.tenant.plan, self.listed.as_ref()?]
            .map(|plan| self.money(plan.pricing.base_minor));
        let fee = if old == new {
            format!("stays {old}")
        } else {
            format!("changes from {old} to {new}")
        };
        Some(format!(
            "New prices hold from {month}-01. The monthly fee {fee}. The page below has the prices of usage, and you can change or cancel your plan there."
        ))
    }

    fn trial_text(&self, fee: &str) -> String {
        if self.tenant.standing.renews {
            return format!(
                "Your plan then goes on for {fee} a month and its usage, before tax, unless you cancel it."
            );
        }
        "To go on, choose a plan and a way to pay.".to_owned()
    }

    fn how_to_pay(&self) -> String {
        let link = self.link.as_ref().filter(|_| self.statement.customer.chargeable_minor() > 0);
        link.map(|link| format!("\n\nPay here:\n{link}")).unwrap_or_default()
    }

    fn money(&self, minor: u64) -> String {
        let currency = &self.statement.terms.currency;
        format!("{} {currency}", amount(minor, currency))
    }
}

fn date(at: Time) -> String {
    time::date(at.day())
}
