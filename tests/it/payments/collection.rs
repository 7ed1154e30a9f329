//! Trials, charges, mails and suspensions. The cases share one node and its clock, so they run one after another.

use super::shop::{SMALL, Shop, address, order_of_plan};
use super::stand_in::Bank;
use super::*;

#[tier::faults]
async fn invoices_are_charged_reminded_of_and_paid_by_their_links() {
    Shop::run(1, "USD", async |shop| {
        trials_are_free_and_end_in_a_payment(shop).await.context("trials")?;
        a_payment_ends_a_suspension(shop).await.context("suspension")?;
        a_bank_gets_its_customer(shop).await.context("authentication")?;
        a_small_amount_is_carried_forward(shop).await.context("small amount")?;
        lost_events_suspend_no_payer(shop).await.context("lost events")?;
        shop.is_balanced().await
    })
    .await;
}

async fn trials_are_free_and_end_in_a_payment(shop: &Shop) -> Result<()> {
    let renewing = shop.tenant(SMALL.name).await?;
    let leaving = shop.tenant(SMALL.name).await?;
    let late = shop.tenant(SMALL.name).await?;
    // The address on Stripe's page is the only one that skep learns.
    let page = shop.ask(&renewing.key, "POST /v1/account/payment-method", json!({})).await?;
    shop.stripe.account().objects.complete(
        &text(&page, "url")?,
        Bank::Pays,
        Some(&address(&renewing)),
    )?;
    shop.save_method(&leaving, Bank::Pays).await?;
    shop.ask(&leaving.key, "DELETE /v1/account/plan", Value::Null).await?;
    let taxed = buy_in_advance_with_tax(shop).await?;
    shop.pass_days(12)?;
    shop.mail(&renewing, "goes on for 29.00 USD a month").await?;

    shop.pass_days(7)?;
    shop.work(&renewing).await?.ok(200)?;
    shop.work(&leaving).await?.ok(403)?;
    shop.work(&late).await?.ok(403)?;
    shop.complete(&shop.page(&late, order_of_plan(SMALL)).await?, Bank::Pays)?;
    shop.deliver_all().await?;
    shop.work(&late).await?.ok(200)?;

    for home in [&renewing, &late, &taxed] {
        shop.ask(&home.key, "DELETE /v1/account/plan", Value::Null).await?;
    }
    let days = shop.today().days_in_month() as u64;
    let price =
        |free_days: u64| (SMALL.fee * (days - free_days) + days / 2) / days + SMALL.per_document;
    shop.go_to(shop.next_month()?)?;
    shop.mail(&renewing, "to your visa 4242").await?;
    shop.has_paid(&renewing, &[price(14)]).await?;
    shop.shows(&late, json!({"prepaid_minor": SMALL.fee - price(19), "status": "cancelled"}))
        .await?;
    // The advance was the bare fee, so the invoice leaves the tax to be charged.
    shop.mail(&taxed, "tax: 5.80 USD").await?;
    shop.has_paid(&taxed, &[SMALL.fee, 580]).await?;
    shop.has_paid(&leaving, &[]).await
}

async fn buy_in_advance_with_tax(shop: &Shop) -> Result<Account> {
    let home = shop.tenant(SMALL.name).await?;
    shop.set_address(&home).await?;
    let tax = json!({"tax_percent": 20});
    shop.operate(&format!("PATCH /v1/books/customers/{}", home.id), tax).await?;
    shop.complete(&shop.page(&home, order_of_plan(SMALL)).await?, Bank::Pays)?;
    shop.save_method(&home, Bank::Pays).await?;
    Ok(home)
}

async fn a_payment_ends_a_suspension(shop: &Shop) -> Result<()> {
    let (home, _) = shop.debtor(700).await?;
    let link = shop.link(&home, "total: 7.00 USD").await?;
    shop.save_method(&home, Bank::Declines).await?;
    shop.mail(&home, "We try again on").await?;
    shop.pass_days(8)?;
    shop.mail(&home, "is overdue").await?;
    shop.shows(&home, json!({"status": "past_due"})).await?;
    shop.pass_days(8)?;
    shop.mail(&home, "Your account is suspended").await?;
    shop.work(&home).await?.ok(403)?;

    let other = shop.tenant("enterprise").await?;
    shop.send(&Request::get(&link.replace(&home.id, &other.id))).await?.ok(403)?;
    let page = shop.follow(&link).await?;
    same("the page of a second visit", &shop.follow(&link).await?, &page)?;
    shop.complete(&page, Bank::Pays)?;
    shop.deliver_all().await?;
    // The next invoice goes to the card of the page.
    shop.bill(&home).await?;
    shop.has_paid(&home, &[0, 0, 0, 700, 700]).await?;
    shop.mail(&home, "Your account works again").await?;
    let visit = shop.send(&Request::get(&link)).await?.text();
    ensure!(visit.starts_with("Nothing is to pay"), "{visit}");
    Ok(())
}

async fn a_bank_gets_its_customer(shop: &Shop) -> Result<()> {
    let (home, _) = shop.debtor(700).await?;
    shop.save_method(&home, Bank::Authenticates).await?;
    let link = shop.link(&home, "Please confirm your payment").await?;
    shop.shows(&home, json!({"next_charge_at": null})).await?;
    shop.complete(&shop.follow(&link).await?, Bank::Authenticates)?;
    shop.deliver_all().await?;
    shop.mail(&home, "Thank you for your payment of 7.00 USD").await?;
    shop.has_paid(&home, &[0, 700]).await
}

async fn a_small_amount_is_carried_forward(shop: &Shop) -> Result<()> {
    let (home, _) = shop.debtor(38).await?;
    shop.mail(&home, "carried forward").await?;
    shop.save_method(&home, Bank::Pays).await?;
    let (larger, _) = shop.debtor(50).await?;
    for words in ["is overdue", "Your account is suspended"] {
        shop.pass_days(8)?;
        shop.mail(&larger, words).await?;
    }
    shop.shows(&home, json!({"status": "active", "open_minor": 38, "suspends_at": null})).await?;
    shop.bill(&home).await?;
    shop.has_paid(&home, &[76]).await
}

async fn lost_events_suspend_no_payer(shop: &Shop) -> Result<()> {
    // Neither of these two is a customer at Stripe.
    let (by_card, invoice) = shop.debtor(700).await?;
    shop.complete(&shop.page(&by_card, order_for(&invoice, 700)).await?, Bank::Pays)?;
    let (by_debit, invoice) = shop.debtor(700).await?;
    let debit =
        shop.complete(&shop.page(&by_debit, order_for(&invoice, 700)).await?, Bank::Debits)?;
    let (saver, _) = shop.debtor(700).await?;
    shop.enter_method(&saver, Bank::Pays, json!({})).await?;

    shop.pass_days(8)?;
    shop.has_paid(&by_card, &[700]).await?;
    shop.has_paid(&saver, &[700]).await?;
    shop.shows(&by_debit, json!({"processing_minor": 700, "suspends_at": null})).await?;
    shop.stripe.account().objects.clear(&debit);
    shop.pass_days(2)?;
    shop.has_paid(&by_debit, &[700]).await
}
