//! The monthly acts of a customer and its bank. Each has its own dice, so the order of the requests changes nothing.

use anyhow::{Context as _, Result, ensure};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use super::Stop;
use super::ledger::Ledger;
use crate::payments::order;
use crate::payments::shop::{LARGE, METERED, PLANS, SMALL, Shop, has, order_of_plan};
use crate::payments::stand_in::Bank;
use crate::stage::{Account, same, text};

pub(super) struct Customer {
    pub(super) home: Account,
    pub(super) ledger: Ledger,
    /// All that has happened to it, for the proof that the year had everything.
    pub(super) story: Vec<&'static str>,
    has_address: bool,
    fate: Fate,
    /// The number of its intents before this month.
    earlier_attempts: usize,
    dispute: Value,
    dice: StdRng,
}

/// The fate of this month's charge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Paid,
    DeclinedOnce,
    DeclinedAllMonth,
    Authenticated,
    Slow,
    Bounced,
    Refunded,
    Disputed,
}

impl Customer {
    pub(super) async fn sign_up(shop: &Shop, seed: u64, number: u64) -> Result<Self> {
        let plan = [SMALL, METERED, SMALL, LARGE][number as usize % 4];
        let mut dice = StdRng::seed_from_u64(seed << 32 | number);
        let mut new = Self {
            home: shop.tenant(plan.name).await?,
            ledger: Ledger::new(plan, if dice.random_bool(0.3) { 19 } else { 0 }),
            story: Vec::new(),
            has_address: dice.random_bool(0.25),
            fate: Fate::Paid,
            earlier_attempts: 0,
            dispute: Value::Null,
            dice,
        };
        if new.ledger.tax_percent > 0 {
            let tax = json!({"tax_percent": new.ledger.tax_percent});
            shop.operate(&format!("PATCH /v1/books/customers/{}", new.home.id), tax).await?;
        }
        if new.has_address {
            shop.set_address(&new.home).await?;
        }
        if plan != SMALL || new.dice.random_bool(0.7) {
            let bank = if new.dice.random_bool(0.2) { Bank::Debits } else { Bank::Pays };
            new.enter_method(shop, bank, json!({})).await?;
        }
        Ok(new)
    }

    /// Things that skep must find out by itself, because their events may be lost.
    pub(super) async fn before(&mut self, shop: &Shop, stop: Stop) -> Result<()> {
        let is_late = matches!(self.fate, Fate::Slow | Fate::Bounced);
        if self.ledger.processing > 0 && (stop == Stop::Invoice || !is_late) {
            let intent = self.last_intent(shop)?;
            shop.stripe.account().objects.clear(&intent);
            self.ledger.clear();
            self.story.push(if self.fate == Fate::Slow { "debit of a month" } else { "debit" });
        }
        match (stop, self.fate) {
            (Stop::Invoice, _) => self.draw_fate(shop).await,
            (Stop::Reminder, Fate::DeclinedOnce) if self.ledger.is_behind() => {
                self.story.push("retry");
                self.set_bank(shop, Bank::Pays).await
            }
            (Stop::Reminder, Fate::Authenticated) if self.ledger.is_behind() => {
                self.pay_on_a_page(shop).await
            }
            _ => Ok(()),
        }
    }

    /// Things whose events arrive on the same day.
    pub(super) async fn at(&mut self, shop: &Shop, stop: Stop) -> Result<()> {
        if self.ledger.is_suspended || self.dice.random_bool(0.3) {
            self.work(shop).await?;
        }
        let is_charged = self.ledger.attempts.len() > self.earlier_attempts;
        match self.fate {
            Fate::Paid => self.review_plan(shop, stop).await?,
            Fate::Refunded if is_charged => self.refund(shop)?,
            Fate::Disputed if is_charged => self.dispute(shop, stop).await?,
            Fate::Bounced if is_charged && stop == Stop::Reminder => {
                let intent = self.last_intent(shop)?;
                shop.stripe.account().objects.bounce(&intent);
                self.ledger.processing = 0;
                self.story.push("failed debit");
            }
            Fate::DeclinedAllMonth if self.ledger.is_suspended => {
                self.story.push("suspension");
                match self.dice.random_range(0..3) {
                    0 => self.pay_on_a_page(shop).await?,
                    1 => self.enter_method(shop, Bank::Pays, json!({})).await?,
                    _ => self.story.push("suspension until the next invoice"),
                }
            }
            Fate::DeclinedOnce
            | Fate::DeclinedAllMonth
            | Fate::Authenticated
            | Fate::Slow
            | Fate::Bounced
            | Fate::Refunded
            | Fate::Disputed => {}
        }
        Ok(())
    }

    /// Scans a document, which only an ended plan or a debt may prevent.
    pub(super) async fn work(&mut self, shop: &Shop) -> Result<()> {
        let plan = self.ledger.plan.filter(|_| !self.ledger.is_suspended);
        self.ledger.usage += plan.map_or(0, |plan| plan.per_document);
        shop.work(&self.home).await?.ok(if plan.is_some() { 200 } else { 403 }).map(drop)
    }

    /// Fails until skep has done all that is due for it.
    pub(super) async fn check(&self, shop: &Shop, row: &Value) -> Result<()> {
        has(row, &self.ledger.row())?;
        if self.ledger.is_behind() {
            let account = shop.account(&self.home).await?;
            let now = shop.now().to_string();
            ensure!(
                account["next_charge_at"].as_str().is_none_or(|at| at > now.as_str()),
                "a charge is due: {account}"
            );
            same("reminded", account["suspends_at"].is_string(), shop.today().day() > 1)?;
        }
        Ok(())
    }

    pub(super) fn describe(&self) -> String {
        format!("{} with {:?} after {:?}: {:?}", self.home.id, self.fate, self.story, self.ledger)
    }

    async fn draw_fate(&mut self, shop: &Shop) -> Result<()> {
        self.earlier_attempts = self.ledger.attempts.len();
        let troubles: &[Fate] = match self.ledger.bank.filter(|_| !self.ledger.is_suspended) {
            None => &[],
            Some(Bank::Debits) => &[Fate::Slow, Fate::Slow, Fate::Bounced, Fate::Bounced],
            Some(_) => &[
                Fate::DeclinedOnce,
                Fate::DeclinedAllMonth,
                Fate::Authenticated,
                Fate::Refunded,
                Fate::Disputed,
            ],
        };
        self.fate =
            troubles.get(self.dice.random_range(0..20_usize)).copied().unwrap_or(Fate::Paid);
        let bank = match self.fate {
            Fate::DeclinedOnce | Fate::DeclinedAllMonth => Bank::Declines,
            Fate::Authenticated => Bank::Authenticates,
            Fate::Paid | Fate::Slow | Fate::Bounced | Fate::Refunded | Fate::Disputed => Bank::Pays,
        };
        self.set_bank(shop, bank).await
    }

    /// Changes the answer of its card, if it has one.
    async fn set_bank(&mut self, shop: &Shop, bank: Bank) -> Result<()> {
        if self.ledger.bank.is_some_and(|own| own != bank && own != Bank::Debits) {
            let customer = text(&shop.account(&self.home).await?, "provider_id")?;
            shop.stripe.account().objects.set_bank(&customer, bank);
            self.ledger.bank = Some(bank);
        }
        Ok(())
    }

    async fn enter_method(&mut self, shop: &Shop, bank: Bank, body: Value) -> Result<()> {
        self.ledger.bank = Some(bank);
        self.ledger.charge();
        shop.enter_method(&self.home, bank, body).await
    }

    async fn pay_on_a_page(&mut self, shop: &Shop) -> Result<()> {
        let page = if self.has_address {
            let words = if self.ledger.is_suspended {
                "Your account is suspended"
            } else {
                "Please confirm"
            };
            self.ledger.bank = Some(Bank::Pays);
            self.story.push("link");
            shop.follow(&shop.link(&self.home, words).await?).await?
        } else {
            self.story.push("checkout");
            shop.page(&self.home, order(self.ledger.open())).await?
        };
        self.ledger.pay(self.ledger.open(), Bank::Pays);
        shop.complete(&page, Bank::Pays).map(drop)
    }

    async fn review_plan(&mut self, shop: &Shop, stop: Stop) -> Result<()> {
        let plan = PLANS[self.dice.random_range(0..PLANS.len())];
        let roll: u32 = self.dice.random_range(0..100);
        let Ledger { is_in_trial, bank, next, .. } = self.ledger;
        // A move to the small plan would begin a trial then.
        let is_new = self.ledger.invoices.is_empty() && stop == Stop::Reminder;
        if next.is_some() && roll < if is_in_trial { 15 } else { 3 } {
            self.story.push(if is_in_trial { "cancelled trial" } else { "cancellation" });
            self.ledger.next = None;
            shop.ask(&self.home.key, "DELETE /v1/account/plan", Value::Null).await?;
        } else if !is_new && bank.is_none() && roll < 60 {
            self.ledger.choose(plan);
            let mut choice = json!({"plan": plan.name});
            if plan.fee > 0 && roll < 40 {
                self.story.push("plan paid in advance");
                self.ledger.pay(plan.fee, Bank::Pays);
                shop.complete(&shop.page(&self.home, order_of_plan(plan)).await?, Bank::Pays)?;
                choice = json!({});
            }
            self.enter_method(shop, Bank::Pays, choice).await?;
        } else if !is_new && roll < 15 {
            match self.ledger.plan {
                None => self.story.push("return"),
                Some(own) if own.fee < plan.fee => self.story.push("upgrade"),
                Some(own) if own.fee > plan.fee => self.story.push("downgrade"),
                Some(_) => {}
            }
            self.ledger.choose(plan);
            shop.ask(&self.home.key, "PUT /v1/account/plan", json!({"plan": plan.name})).await?;
        }
        Ok(())
    }

    fn refund(&mut self, shop: &Shop) -> Result<()> {
        let intent = self.last_intent(shop)?;
        let amount = self.dice.random_range(1..=self.ledger.attempts[self.earlier_attempts] / 2);
        self.ledger.refunded += amount;
        self.story.push("refund");
        shop.stripe.account().objects.refund(&intent, amount).map(drop)
    }

    async fn dispute(&mut self, shop: &Shop, stop: Stop) -> Result<()> {
        let amount = self.ledger.attempts[self.earlier_attempts].min(5_000);
        if stop == Stop::Reminder {
            let intent = self.last_intent(shop)?;
            self.dispute = shop.stripe.account().objects.dispute(&intent, amount);
            return Ok(());
        }
        if self.dice.random_bool(0.5) {
            self.story.push("won dispute");
            shop.stripe.account().objects.close_dispute(&self.dispute, "won");
            return Ok(());
        }
        self.story.push("lost dispute");
        self.ledger.lost += amount;
        shop.stripe.account().objects.close_dispute(&self.dispute, "lost");
        let event = shop.stripe.account().objects.unsent.last().cloned().context("no event")?;
        shop.deliver(&event).await?;
        shop.shows(&self.home, json!({"payment_method": null, "open_minor": amount})).await?;
        self.enter_method(shop, Bank::Pays, json!({})).await
    }

    fn last_intent(&self, shop: &Shop) -> Result<Value> {
        Ok(shop.intents(&self.home).pop().context("no intent")?["id"].take())
    }
}
