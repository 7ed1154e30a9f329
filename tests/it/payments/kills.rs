//! A node ends after Stripe has carried out a call, and before its entry. The amounts are yen, which have no cents.

use super::shop::{Shop, correction, has, request};
use super::stand_in::Bank;
use super::*;

#[tier::faults]
async fn a_kill_between_the_answer_of_stripe_and_the_entry_charges_once() {
    Shop::run(1, "JPY", async |shop| {
        let (home, _) = shop.debtor(700).await?;
        shop.mail(&home, "total: 700 JPY").await?;
        saves_a_method(shop, &home).await.context("setup")?;
        charges(shop, &home).await.context("charge")?;
        refunds(shop, &home).await.context("refund")?;
        pays_on_a_page(shop).await.context("checkout")?;
        shop.is_balanced().await
    })
    .await;
}

async fn saves_a_method(shop: &mut Shop, home: &Account) -> Result<()> {
    let begin = request(&home.key, "POST /v1/account/payment-method", &json!({}));
    interrupt(shop, &begin, "POST /v1/customers").await?;
    interrupt(shop, &begin, "POST /v1/checkout/sessions").await?;
    shop.complete(&text(&shop.send(&begin).await?.ok(201)?, "url")?, Bank::Pays)?;
    interrupt_event(shop, "GET /v1/setup_intents/").await?;
    shop.has_paid(home, &[700]).await?;
    has(&shop.intents(home)[0], &json!({"currency": "jpy"}))
}

/// No event tells of the charge, and Stripe has dropped its Idempotency-Key when the node is back.
async fn charges(shop: &mut Shop, home: &Account) -> Result<()> {
    shop.stripe.hold("POST /v1/payment_intents");
    shop.bill(home).await?;
    kill_when_held(shop).await?;
    shop.pass_days(2)?;
    shop.cluster.restart(0).await?;
    shop.has_paid(home, &[700, 700]).await?;
    shop.deliver_all().await?;
    shop.has_paid(home, &[700, 700]).await
}

/// The operator repeats the request after Stripe's event has booked the refund, and Stripe has dropped its key.
async fn refunds(shop: &mut Shop, home: &Account) -> Result<()> {
    for (intent, yen) in shop.intents(home).iter().zip([200, 700]) {
        let payment = text(&intent["metadata"], "skep_payment")?;
        let body =
            json!({"type": "refund", "payment": payment, "amount_minor": yen, "reason": "outage"});
        let refund = request(shop.cluster.admin_key()?, &correction(home), &body);
        interrupt(shop, &refund, "POST /v1/refunds").await?;
        shop.deliver_all().await?;
        shop.pass_days(2)?;
        // After a full refund nothing is left.
        shop.send(&refund).await?.ok(if yen < 700 { 200 } else { 409 })?;
        let shown = get(&shop.cluster, home, &format!("/v1/payments/{payment}")).await?;
        has(&shown, &json!({"refunded_minor": yen}))?;
    }
    same("refunds", shop.stripe.account().objects.all("re").count(), 2)
}

async fn pays_on_a_page(shop: &mut Shop) -> Result<()> {
    let (home, _) = shop.debtor(900).await?;
    let link = shop.link(&home, "total: 900 JPY").await?;
    interrupt(shop, &Request::get(&link), "POST /v1/checkout/sessions").await?;
    shop.complete(&shop.follow(&link).await?, Bank::Pays)?;
    same(
        "pages",
        shop.stripe.account().objects.all("cs").filter(|it| it["mode"] == "payment").count(),
        1,
    )?;
    interrupt_event(shop, "GET /v1/payment_intents/").await?;
    shop.has_paid(&home, &[900]).await
}

/// Interrupts the newest event, which Stripe then repeats.
async fn interrupt_event(shop: &mut Shop, call: &'static str) -> Result<()> {
    let event = shop.stripe.account().objects.unsent.last().cloned().context("no event")?;
    let delivery = shop.signed(&event);
    interrupt(shop, &delivery, call).await?;
    shop.deliver_all().await
}

/// Kills the node while a request waits for the response to a call, and starts it again.
async fn interrupt(shop: &mut Shop, request: &Request, call: &'static str) -> Result<()> {
    shop.stripe.hold(call);
    let url = shop.cluster.url(0);
    let (response, killed) = tokio::join!(request.send(&url), kill_when_held(shop));
    same(call, response.ok().map(|it| it.text()), None)?;
    killed?;
    shop.cluster.restart(0).await
}

async fn kill_when_held(shop: &Shop) -> Result<()> {
    shop.stripe.held().await?;
    shop.cluster.kill(0).await?;
    shop.stripe.release();
    Ok(())
}
