//! Compares random filters with a plain evaluation, in both searches, the list and the counts, also for a user.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use client::search::{DocumentScope, Question, Search, SearchOptions};
use client::{Client, all_pages};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use super::{Team, grant};
use crate::stage::{on_shared_nodes, same};

const FIELDS: [&str; 3] = ["a", "b", "c.d"];

fn ordered(random: &mut StdRng) -> Value {
    match random.random_range(-2..5) {
        number @ ..=1 => json!(f64::from(number) + 0.5),
        day => json!(format!("2026-01-0{day}")),
    }
}

fn scalar(random: &mut StdRng) -> Value {
    json!([ordered(random), ordered(random), ordered(random), "x y", true, null])
        [random.random_range(0..6)]
    .take()
}

fn metadata(random: &mut StdRng) -> Value {
    let all = [
        ("a", scalar(random)),
        ("b", json!([scalar(random), scalar(random)])),
        ("c", json!({"d": scalar(random)})),
    ];
    all.into_iter().filter(|_| random.random_bool(0.75)).collect()
}

fn filter(random: &mut StdRng, depth: u8) -> Value {
    let field = FIELDS[random.random_range(0..FIELDS.len())];
    match random.random_range(0..if depth == 0 { 9 } else { 18 }) {
        0 => json!({field: scalar(random)}),
        1 => json!({field: {"$ne": scalar(random)}}),
        2 => json!({field: {"$exists": random.random_bool(0.5)}}),
        at @ 3..5 => json!({field: {(["$in", "$nin"][at - 3]): [scalar(random), scalar(random)]}}),
        at @ 5..9 => json!({field: {(["$gt", "$gte", "$lt", "$lte"][at - 5]): ordered(random)}}),
        9..12 => json!({"$not": filter(random, depth - 1)}),
        at => {
            json!({(["$and", "$or"][at % 2]): [filter(random, depth - 1), filter(random, depth - 1)]})
        }
    }
}

fn items(value: &Value) -> Vec<Value> {
    value.as_array().cloned().unwrap_or_else(|| vec![value.clone()])
}

fn meets(metadata: &Value, filter: &Value) -> bool {
    let (name, wanted) = filter.as_object().unwrap().iter().next().unwrap();
    let own =
        metadata.pointer(&format!("/{}", name.replace('.', "/"))).map(items).unwrap_or_default();
    let operation = wanted.as_object().and_then(|it| it.iter().next());
    let (operator, operand) =
        operation.map_or(("$in", wanted), |(operator, operand)| (operator, operand));
    let mut orders = own.iter().filter_map(|item| match (item, operand) {
        (Value::Number(one), Value::Number(other)) => one.as_f64().partial_cmp(&other.as_f64()),
        (Value::String(one), Value::String(other)) => {
            one.starts_with("2026").then(|| one.cmp(other))
        }
        _ => None,
    });
    match (name.as_str(), operator) {
        ("$and", _) => items(wanted).iter().all(|inner| meets(metadata, inner)),
        ("$or", _) => items(wanted).iter().any(|inner| meets(metadata, inner)),
        ("$not", _) => !meets(metadata, wanted),
        (_, "$in") => items(operand).iter().any(|item| own.contains(item)),
        (_, "$ne" | "$nin") => !items(operand).iter().any(|item| own.contains(item)),
        (_, "$exists") => *operand != own.is_empty(),
        (_, "$gt") => orders.any(|order| order.is_gt()),
        (_, "$gte") => orders.any(|order| order.is_ge()),
        (_, "$lt") => orders.any(|order| order.is_lt()),
        _ => orders.any(|order| order.is_le()),
    }
}

/// Checks that each way finds these documents, given with their metadata.
async fn check(
    client: &Client,
    scope: &DocumentScope,
    wanted: BTreeMap<&String, &Value>,
) -> Result<()> {
    let DocumentScope { filter, document_ids, .. } = scope.clone();
    let question = Question {
        question: "When is the rent due?".to_owned(),
        filter: filter.clone(),
        ..Question::default()
    };
    let cited = client.ask_about(&question, document_ids.as_deref()).await?.body.citations;
    ensure!(
        cited.is_empty() == wanted.is_empty()
            && cited.iter().all(|it| wanted.contains_key(&it.document_id)),
        "{scope:?}"
    );
    let search = Search { query: "rent".to_owned(), filter, limit: Some(11), ..Search::default() };
    let mut options = SearchOptions::default();
    options.document_ids = document_ids;
    options.facets = Some(vec!["b".to_owned()]);
    let mut page = client.search_with(&search, &options).await?.body;
    let mut counts = BTreeMap::new();
    for list in wanted.values().filter_map(|metadata| metadata.get("b")) {
        for value in BTreeSet::from_iter(items(list).iter().map(Value::to_string)) {
            *counts.entry(value).or_insert(0) += 1;
        }
    }
    same(
        "counts",
        page.facets["b"].iter().map(|it| (it.value.to_string(), it.documents)).collect(),
        counts,
    )?;
    let mut hits = std::mem::take(&mut page.data);
    while page.has_more {
        options.cursor = page.next_cursor;
        page = client.search_with(&search, &options).await?.body;
        hits.append(&mut page.data);
    }
    let words =
        all_pages(async |cursor| client.find_words_within(scope, "rent", false, cursor).await)
            .await?;
    let listed =
        all_pages(async |cursor| client.documents_within(scope, None, cursor).await).await?;
    for (way, mut found) in [
        ("passages", Vec::from_iter(hits.iter().map(|it| &it.document_id))),
        ("words", words.iter().map(|it| &it.document_id).collect()),
        ("list", listed.iter().map(|it| &it.id).collect()),
    ] {
        found.sort();
        same(&format!("{way} of {scope:?}"), found, wanted.keys().copied().collect())?;
    }
    Ok(())
}

#[tier::api]
async fn random_filters_find_what_a_plain_evaluation_finds() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let token = team.user("reader", "viewer").await?;
        let random = &mut StdRng::seed_from_u64(76);
        let mut all = Vec::new();
        for number in 0..24 {
            let metadata = if number < 2 { Value::Null } else { metadata(random) };
            let id = team
                .create(
                    &team.key,
                    json!({"text": "The rent is due on 1 May.", "metadata": metadata}),
                )
                .await?;
            if number % 2 == 0 {
                team.restrict(
                    &id,
                    if number % 4 == 0 { json!([]) } else { grant("reader", "viewer") },
                )
                .await?;
            }
            all.push((id, metadata));
        }
        for step in 0..60 {
            let (id, changed) = &mut all[random.random_range(2..24)];
            *changed = metadata(random);
            team.send(
                &team.key,
                &format!("PATCH /v1/documents/{id}"),
                json!({"metadata": changed}),
            )
            .await?
            .ok(200)?;
            let filter = filter(random, 2);
            let is_user = step % 2 == 0;
            let named = &all[..if step % 5 == 0 { 9 } else { all.len() }];
            let seen = named.iter().enumerate().filter(|(number, _)| !is_user || number % 4 != 0);
            let wanted = seen
                .map(|(_, (id, metadata))| (id, metadata))
                .filter(|it| meets(it.1, &filter))
                .collect();
            let document_ids =
                (named.len() < all.len()).then(|| named.iter().map(|it| it.0.clone()).collect());
            let client = cluster.client_of(step % 3, if is_user { &token } else { &team.key })?;
            check(
                &client,
                &DocumentScope { collection: None, filter: Some(filter), document_ids },
                wanted,
            )
            .await?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn an_unknown_operator_is_refused_everywhere() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let filter = json!({"a": {"$like": 1}});
        let query = "filter=%7B%22a%22:%7B%22$like%22:1%7D%7D";
        for (line, body) in [
            ("POST /v1/search".to_owned(), json!({"query": "rent", "filter": filter})),
            ("POST /v1/answers".to_owned(), json!({"question": "Rent?", "filter": filter})),
            (format!("GET /v1/documents?{query}"), Value::Null),
            (format!("GET /v1/documents/search?q=rent&{query}"), Value::Null),
        ] {
            same(&line, team.send(&team.key, &line, body).await?.status, 422)?;
        }
        Ok(())
    })
    .await;
}
