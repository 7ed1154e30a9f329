//! `POST /v1/anonymize` replaces personal data as its options say, and reports what it has looked for.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tests::Cluster;
use tests::raw::Response;

use crate::stage::{account, call, on_shared_nodes, same, text};

mod commands;
mod jobs;
mod limits;
mod names;

const PATH: &str = "/v1/anonymize";
const MAIL: &str = "ada.king@harbour-mail.org";
const CARD: &str = "4539 1488 0343 6467";

/// All types that need no model.
fn without_names() -> Value {
    json!(["EMAIL_ADDRESS", "PHONE_NUMBER", "CREDIT_CARD", "SSN", "IBAN", "IP_ADDRESS", "SECRET"])
}

async fn new_key(cluster: &Cluster) -> Result<String> {
    Ok(account(cluster, "anonymous", json!({})).await?.key)
}

/// Sends a request to the last node.
async fn post(cluster: &Cluster, key: &str, body: &Value) -> Result<Response> {
    call(cluster, cluster.len() - 1, key, "POST", PATH, Some(body)).await
}

/// The response to a request of a new tenant.
async fn answer(cluster: &Cluster, body: Value) -> Result<Value> {
    post(cluster, &new_key(cluster).await?, &body).await?.ok(200)
}

/// One field of each result.
fn each(answer: &Value, field: &str) -> Value {
    answer["results"].as_array().into_iter().flatten().map(|result| result[field].clone()).collect()
}

#[tier::api]
async fn offsets_count_the_characters_of_the_original() {
    on_shared_nodes(async |cluster| {
        let original = format!("Grüße 😀 an {MAIL}, 卡 {CARD}.");
        let result = json!({
            "text": "Grüße 😀 an <EMAIL_ADDRESS_1>, 卡 <CREDIT_CARD_1>.",
            "classification": "restricted",
            "entities": [
                {"type": "EMAIL_ADDRESS", "start": 11, "end": 36, "replacement": "<EMAIL_ADDRESS_1>"},
                {"type": "CREDIT_CARD", "start": 40, "end": 59, "replacement": "<CREDIT_CARD_1>"},
            ],
        });
        let wanted = json!({"results": [result], "checked_types": without_names()});
        same("the response", answer(cluster, json!({"texts": [original]})).await?, wanted)
    })
    .await;
}

#[tier::api]
async fn a_value_has_one_label_in_all_texts_of_a_call() {
    on_shared_nodes(async |cluster| {
        let texts = [format!("{MAIL} and bob@quay.net"), format!("To {}", MAIL.to_uppercase())];
        let answer = answer(cluster, json!({"texts": texts})).await?;
        let wanted = json!(["<EMAIL_ADDRESS_1> and <EMAIL_ADDRESS_2>", "To <EMAIL_ADDRESS_1>"]);
        same("the texts", each(&answer, "text"), wanted)
    })
    .await;
}

#[tier::api]
async fn each_type_is_masked_and_gives_its_class() {
    on_shared_nodes(async |cluster| {
        let key = new_key(cluster).await?;
        // Built here, so that no scanner of repositories takes it for a real key.
        let secret = ["AKIA", "Q7RZ3M5T", "W2XK6B4N"].concat();
        for (before, value, kind, class) in [
            ("The server is at ", "84.112.9.201", "IP_ADDRESS", "internal"),
            ("Write to ", MAIL, "EMAIL_ADDRESS", "sensitive"),
            ("Phone: ", "+1 212 555 0142", "PHONE_NUMBER", "sensitive"),
            ("Card: ", CARD, "CREDIT_CARD", "restricted"),
            ("SSN: ", "536-22-1847", "SSN", "restricted"),
            ("IBAN: ", "DE89 3704 0044 0532 0130 00", "IBAN", "restricted"),
            ("The access key is ", secret.as_str(), "SECRET", "restricted"),
        ] {
            let body = json!({"texts": [format!("{before}{value}.")], "mode": "mask"});
            let answer = post(cluster, &key, &body).await?.ok(200)?;
            let result = &answer["results"][0];
            let got =
                json!([result["text"], result["entities"][0]["type"], result["classification"]]);
            same(kind, got, json!([format!("{before}{}.", "*".repeat(value.len())), kind, class]))?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_text_without_entities_is_public_and_unchanged() {
    on_shared_nodes(async |cluster| {
        let texts = ["", " The shop opens at 9.\r\n"];
        let wanted =
            texts.map(|text| json!({"text": text, "classification": "public", "entities": []}));
        same("results", &answer(cluster, json!({"texts": texts})).await?["results"], &json!(wanted))
    })
    .await;
}

#[tier::api]
async fn entities_narrow_the_replacements_and_not_the_class() {
    on_shared_nodes(async |cluster| {
        let body = json!({"texts": [format!("{MAIL} pays {CARD}")], "entities": ["EMAIL_ADDRESS"]});
        let answer = answer(cluster, body).await?;
        same("the text", each(&answer, "text"), json!([format!("<EMAIL_ADDRESS_1> pays {CARD}")]))?;
        same("the class", each(&answer, "classification"), json!(["restricted"]))
    })
    .await;
}

#[tier::api]
async fn a_hash_is_the_same_on_every_node_and_another_for_a_second_tenant() {
    on_shared_nodes(async |cluster| {
        let key = new_key(cluster).await?;
        let hash = async |node, key: &str, value: &str| {
            let body = json!({"texts": [value], "mode": "hash"});
            let answer = call(cluster, node, key, "POST", PATH, Some(&body)).await?.ok(200)?;
            text(&answer["results"][0], "text")
        };
        let first = hash(0, &key, MAIL).await?;
        ensure!(first.starts_with("<EMAIL_ADDRESS_") && first.len() == 32, "{first}");
        for node in 1..3 {
            same("the hash", &hash(node, &key, MAIL).await?, &first)?;
        }
        ensure!(hash(0, &key, "bob@quay.net").await? != first, "two values have one hash");
        let other = new_key(cluster).await?;
        ensure!(hash(0, &other, MAIL).await? != first, "two tenants have one hash");
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_wrong_field_is_refused_with_its_place() {
    on_shared_nodes(async |cluster| {
        let key = new_key(cluster).await?;
        for (body, pointer) in [
            (json!({}), "/texts"),
            (json!({"texts": []}), "/texts"),
            (json!({"texts": "a"}), "/texts"),
            (json!({"texts": ["a", 1]}), "/texts/1"),
            (json!({"texts": ["a"], "mode": "erase"}), "/mode"),
            (json!({"texts": ["a"], "entities": []}), "/entities"),
            (json!({"texts": ["a"], "entities": ["SSN", "ssn"]}), "/entities/1"),
            (json!({"texts": ["a"], "language": "en"}), "/language"),
        ] {
            let problem = post(cluster, &key, &body).await?.problem(422, "validation")?;
            same(&body.to_string(), &problem["errors"][0]["pointer"], &json!(pointer))?;
        }
        Ok(())
    })
    .await;
}
