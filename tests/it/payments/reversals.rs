//! Refunds and disputes at Stripe reach the books with their own amounts, in any order of their events.

use super::shop::{Shop, correction, has};
use super::stand_in::Bank;
use super::*;

pub(super) async fn count_once(shop: &Shop) -> Result<()> {
    partial_refunds_add_up(shop).await.context("partial refunds")?;
    a_failed_refund_is_mailed_and_prepaid(shop).await.context("failed refund")?;
    the_refund_of_a_double_payment_leaves_the_invoice_paid(shop).await.context("double payment")?;
    a_dispute_takes_only_its_part(shop).await.context("dispute")
}

async fn partial_refunds_add_up(shop: &Shop) -> Result<()> {
    let (home, invoice) = shop.debtor(700).await?;
    shop.save_method(&home, Bank::Pays).await?;
    shop.has_paid(&home, &[700]).await?;
    let intent = shop.intents(&home).remove(0);
    let is_refunded = async |cents: u64| {
        let shown = get(&shop.cluster, &home, &format!("/v1/invoices/{invoice}")).await?;
        has(&shown, &json!({"status": "paid", "refunded_minor": cents, "paid_minor": 700 - cents}))
    };
    for cents in [100, 50] {
        shop.stripe.account().objects.refund(&intent["id"], cents)?;
    }
    shop.deliver_all().await?;
    is_refunded(150).await?;

    // The operator's refunds wait for no event.
    let refund = json!({"type": "refund", "payment": intent["metadata"]["skep_payment"],
        "amount_minor": 200, "reason": "outage"});
    for sum in [350, 550] {
        shop.operate(&correction(&home), refund.clone()).await?;
        is_refunded(sum).await?;
    }
    shop.mail(&home, "We have refunded 2.00 USD").await?;
    shop.deliver_all().await?;
    is_refunded(550).await?;

    // The next charge finds a refund whose event is lost.
    shop.stripe.account().objects.refund(&intent["id"], 25)?;
    shop.take_events();
    shop.bill(&home).await?;
    shop.has_paid(&home, &[700, 700]).await?;
    is_refunded(575).await
}

async fn a_failed_refund_is_mailed_and_prepaid(shop: &Shop) -> Result<()> {
    let (home, invoice) = shop.debtor(700).await?;
    let intent = shop.complete(&shop.page(&home, order_for(&invoice, 700)).await?, Bank::Pays)?;
    let refund = shop.stripe.account().objects.refund(&intent, 300)?;
    shop.deliver_all().await?;
    shop.mail(&home, "We have refunded 3.00 USD").await?;
    shop.stripe.account().objects.fail_refund(&refund);
    shop.deliver_all().await?;
    shop.mail(&home, "of 3.00 USD did not go through").await?;
    shop.shows(&home, json!({"open_minor": 0, "prepaid_minor": 300})).await
}

async fn the_refund_of_a_double_payment_leaves_the_invoice_paid(shop: &Shop) -> Result<()> {
    let (home, invoice) = shop.debtor(700).await?;
    let first = shop.complete(&shop.page(&home, order_for(&invoice, 700)).await?, Bank::Pays)?;
    shop.deliver_all().await?;
    shop.complete(&shop.page(&home, order(700)).await?, Bank::Pays)?;
    shop.deliver_all().await?;
    shop.stripe.account().objects.refund(&first, 700)?;
    shop.deliver_all().await?;
    shop.has_paid(&home, &[700, 700]).await?;
    let shown = get(&shop.cluster, &home, &format!("/v1/invoices/{invoice}")).await?;
    has(&shown, &json!({"status": "paid", "paid_minor": 700, "refunded_minor": 0}))
}

async fn a_dispute_takes_only_its_part(shop: &Shop) -> Result<()> {
    let (home, invoice) = shop.debtor(700).await?;
    let intent = shop.complete(&shop.page(&home, order_for(&invoice, 700)).await?, Bank::Pays)?;
    let dispute = shop.stripe.account().objects.dispute(&intent, 300);
    shop.stripe.account().objects.close_dispute(&dispute, "lost");
    // The end of the dispute is reported before the payment.
    shop.deliver_all().await?;
    shop.shows(&home, json!({"open_minor": 300})).await?;
    let link = shop.link(&home, "Your bank has taken back 3.00 USD").await?;
    shop.complete(&shop.follow(&link).await?, Bank::Pays)?;
    shop.deliver_all().await?;
    shop.has_paid(&home, &[700, 300]).await
}
