//! The comparison of the books with Stripe.

use super::shop::{Shop, correction, has};
use super::stand_in::Bank;
use super::*;

/// With the three others they fill more than one page of Stripe.
const LATER_PAYMENTS: usize = 100;

#[tier::faults]
async fn a_comparison_names_the_payments_whose_events_are_missing() {
    Shop::run(1, "USD", async |shop| {
        let shop = &*shop;
        let home = &shop.tenant("enterprise").await?;
        let by_hand = json!({"type": "payment", "amount_minor": 5, "reason": "cash"});
        shop.operate(&correction(home), by_hand).await?;
        let refunded = pay(shop, home, 900).await?;
        let disputed = pay(shop, home, 800).await?;
        shop.deliver_all().await?;
        shop.stripe.account().objects.refund(&refunded, 100)?;
        let dispute = shop.stripe.account().objects.dispute(&disputed, 300);
        shop.stripe.account().objects.close_dispute(&dispute, "lost");
        pay(shop, home, 700).await?;
        let late_events = shop.take_events();
        // A tenant begins at most 60 payments in an hour.
        let payers = [home, &shop.tenant("enterprise").await?];
        for number in 0..LATER_PAYMENTS {
            pay(shop, payers[number % 2], 50).await?;
            for event in shop.take_events() {
                shop.deliver(&event).await?;
            }
        }

        let compared = shop.operate("GET /v1/books/comparison", Value::Null).await?;
        has(&compared, &json!({"payments": 103, "books_minor": 6_700, "provider_minor": 7_000}))?;
        let differences = compared["differences"].as_array().into_iter().flatten();
        let differences =
            differences.map(|it| json!([it["reason"], it["books_minor"], it["provider_minor"]]));
        let wanted = json!([["refund", 900, 800], ["dispute", 800, 500], ["status", 0, 700]]);
        same("differences", Value::from_iter(differences), wanted)?;
        for event in &late_events {
            shop.deliver(event).await?;
        }
        let compared = shop.operate("GET /v1/books/comparison", Value::Null).await?;
        has(&compared, &json!({"differences": [], "books_minor": 7_000}))
    })
    .await;
}

/// Returns the id of the payment intent.
async fn pay(shop: &Shop, home: &Account, amount_minor: u64) -> Result<Value> {
    shop.complete(&shop.page(home, order(amount_minor)).await?, Bank::Pays)
}
