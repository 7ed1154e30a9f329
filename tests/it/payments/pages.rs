//! Pages of Checkout beside each other, beside charges and beside slow debits take the money for a debt once.

use super::shop::{Shop, correction, request};
use super::stand_in::{Bank, Fault};
use super::*;

#[tier::faults]
async fn pages_debits_refunds_and_disputes_count_once() {
    Shop::run(1, "USD", async |shop| {
        a_late_repetition_gets_a_page(shop).await.context("late repetition")?;
        a_slow_top_up_counts_once(shop).await.context("slow top-up")?;
        two_first_pages_have_one_customer(shop).await.context("two first pages")?;
        an_invoice_has_one_open_page(shop).await.context("one page")?;
        a_debit_blocks_other_payments_until_it_fails(shop).await.context("debit")?;
        money_after_a_credit_is_prepaid(shop).await.context("credit")?;
        Box::pin(reversals::count_once(shop)).await?;
        shop.is_balanced().await
    })
    .await;
}

async fn a_late_repetition_gets_a_page(shop: &Shop) -> Result<()> {
    let home = shop.tenant("enterprise").await?;
    shop.stripe.fail(&[Fault::Header(429, "retry-after", "60")]);
    create(&shop.cluster, 0, &home, &order(500), "late").await?.ok(503)?;
    shop.pass(Duration::from_mins(40))?;
    let payment = create(&shop.cluster, 0, &home, &order(500), "late").await?.ok(201)?;
    shop.pass(Duration::from_mins(40))?;
    same("status", &*status(&shop.cluster, &home, &payment).await?, "pending")?;
    shop.complete(&text(&payment, "url")?, Bank::Pays)?;
    shop.deliver_all().await?;
    shop.shows(&home, json!({"prepaid_minor": 500})).await
}

async fn a_slow_top_up_counts_once(shop: &Shop) -> Result<()> {
    let home = shop.tenant("enterprise").await?;
    let top_up = request(&home.key, "POST /v1/payments", &order(500));
    shop.stripe.hold("POST /v1/checkout/sessions");
    let impatient = async {
        shop.stripe.held().await?;
        shop.stripe.hold("POST /v1/checkout/sessions");
        let release = async { shop.stripe.held().await.map(|()| shop.stripe.release()) };
        tokio::try_join!(shop.send(&top_up), release)
    };
    let (first, (second, ())) = tokio::try_join!(shop.send(&top_up), impatient)?;
    let payment = first.ok(201)?;
    same("the repetition", &second.ok(201)?, &payment)?;
    let sessions =
        shop.stripe.account().objects.all("cs").filter(|it| it["url"] == payment["url"]).count();
    same("sessions", sessions, 1)?;
    shop.complete(&text(&payment, "url")?, Bank::Pays)?;
    shop.deliver_all().await?;
    same("after the payment", &*text(&shop.send(&top_up).await?.ok(201)?, "status")?, "confirmed")?;
    shop.shows(&home, json!({"prepaid_minor": 500})).await
}

async fn two_first_pages_have_one_customer(shop: &Shop) -> Result<()> {
    let (home, _) = shop.debtor(700).await?;
    let enter = || shop.enter_method(&home, Bank::Pays, json!({}));
    tokio::try_join!(enter(), enter())?;
    shop.deliver_all().await?;
    let customer = text(&shop.account(&home).await?, "provider_id")?;
    same("its pages", shop.stripe.account().objects.of_customer(&customer, "cs").len(), 2)?;
    shop.has_paid(&home, &[700]).await
}

async fn an_invoice_has_one_open_page(shop: &Shop) -> Result<()> {
    let (home, invoice) = shop.debtor(700).await?;
    let first = shop.page(&home, order_for(&invoice, 700)).await?;
    let second = shop.page(&home, order_for(&invoice, 700)).await?;
    ensure!(shop.complete(&first, Bank::Pays).is_err(), "two pages are open");
    shop.save_method(&home, Bank::Pays).await?;
    shop.has_paid(&home, &[700]).await?;
    ensure!(shop.complete(&second, Bank::Pays).is_err(), "a page is open after the charge");
    Ok(())
}

async fn a_debit_blocks_other_payments_until_it_fails(shop: &Shop) -> Result<()> {
    let (home, invoice) = shop.debtor(700).await?;
    let order = order_for(&invoice, 700);
    let payment = begin(&shop.cluster, &home, order.clone()).await?;
    let page = text(&payment, "url")?;
    shop.complete(&page, Bank::Declines)?;
    let debit = shop.complete(&page, Bank::Debits)?;
    create(&shop.cluster, 0, &home, &order, "early").await?.problem(409, "conflict")?;
    shop.save_method(&home, Bank::Pays).await?;
    shop.pass_days(20)?;
    same("status", &*status(&shop.cluster, &home, &payment).await?, "processing")?;
    create(&shop.cluster, 0, &home, &order, "late").await?.problem(409, "conflict")?;
    shop.shows(&home, json!({"status": "active", "open_minor": 700})).await?;

    shop.stripe.account().objects.bounce(&debit);
    shop.deliver_all().await?;
    shop.mail(&home, "Your payment has failed").await?;
    shop.has_paid(&home, &[0, 700]).await
}

async fn money_after_a_credit_is_prepaid(shop: &Shop) -> Result<()> {
    let (home, invoice) = shop.debtor(700).await?;
    let page = shop.page(&home, order_for(&invoice, 700)).await?;
    shop.complete(&page, Bank::Declines)?;
    shop.deliver_all().await?;
    shop.complete(&page, Bank::Pays)?;
    let credit = json!({"amount_minor": 700, "reason": "outage"});
    shop.operate(&format!("POST /v1/tenants/{}/credits", home.id), credit).await?;
    shop.shows(&home, json!({"open_minor": 0})).await?;
    shop.deliver_all().await?;
    shop.shows(&home, json!({"prepaid_minor": 700})).await?;

    let next = shop.bill(&home).await?;
    shop.has_paid(&home, &[700]).await?;
    shop.operate(&correction(&home), json!({"type": "void", "invoice": next, "reason": "mistake"}))
        .await?;
    shop.shows(&home, json!({"prepaid_minor": 700})).await
}
