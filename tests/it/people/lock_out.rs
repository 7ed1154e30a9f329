//! Five wrong passwords lock an account for a client, on all nodes together.

use anyhow::{Context, Result, ensure};
use client::Retry;
use futures::future::try_join_all;
use serde_json::json;
use tests::raw::ANSWER_WITHIN;
use tests::{Cluster, Options};

use super::{PASSWORD, Person, new_address, sign_in};
use crate::stage::{call, on_shared_nodes, on_three_nodes, same};

/// The statuses of so many sign-ins at once, on all nodes, in ascending order.
async fn at_once(cluster: &Cluster, count: usize, email: &str, password: &str) -> Result<Vec<u16>> {
    let responses = try_join_all((0..count).map(|i| sign_in(cluster, i, email, password))).await?;
    let mut statuses: Vec<_> = responses.iter().map(|response| response.status).collect();
    statuses.sort_unstable();
    Ok(statuses)
}

#[tier::api]
async fn five_of_many_guesses_at_once_are_judged_for_known_and_unknown_accounts() {
    on_shared_nodes(async |cluster| {
        let author = Person::new(cluster, "viewer").await?;
        for email in [&author.email, &new_address()] {
            let statuses = at_once(cluster, 30, email, "a wrong password").await?;
            same("statuses", statuses, [vec![401; 5], vec![429; 25]].concat())?;
            let locked = sign_in(cluster, 1, email, PASSWORD).await?;
            locked.problem(429, "rate_limited")?;
            let wait_s: u64 = locked.header("retry-after").context("no Retry-After")?.parse()?;
            ensure!((3400..=3600).contains(&wait_s), "locked for {wait_s} s");
        }
        Ok(())
    })
    .await;
}

/// The nodes are its own, because the passwords of other tests would wait in the same queue.
#[tier::faults]
async fn two_hundred_right_passwords_at_once_succeed_after_four_wrong_ones() {
    on_three_nodes(Options::default().patient(), async |cluster| {
        let author = Person::new(cluster, "viewer").await?;
        same("wrong", at_once(cluster, 4, &author.email, "wrong").await?, vec![401; 4])?;
        let mut clients = Vec::new();
        for i in 0..cluster.len() {
            clients
                .push(cluster.client(i)?.with_timeout(ANSWER_WITHIN).with_retry(Retry::NO_RETRY));
        }
        let clients = clients.iter().cycle().take(200);
        try_join_all(clients.map(|client| client.sign_in(&author.email, PASSWORD, None))).await?;
        Ok(())
    })
    .await;
}

#[tier::api]
async fn wrong_current_passwords_count_as_failed_sign_ins() {
    on_shared_nodes(async |cluster| {
        let author = Person::new(cluster, "viewer").await?;
        let token = author.sign_in(cluster).await?.access;
        let body = json!({"current_password": "wrong", "password": "a newer password"});
        for (i, status) in [422, 422, 422, 422, 422, 429].into_iter().enumerate() {
            let change = call(cluster, i % 3, &token, "PUT", "/v1/me/password", Some(&body));
            same("status", change.await?.status, status)?;
        }
        same("a sign-in", sign_in(cluster, 0, &author.email, PASSWORD).await?.status, 429)
    })
    .await;
}

#[tier::api]
async fn an_account_in_another_tenant_reveals_nothing_after_five_passwords() {
    on_shared_nodes(async |cluster| {
        let author = Person::new(cluster, "viewer").await?;
        let other = author.join_another(cluster, "a first guess").await?;
        let client = cluster.clients_of(&other.key)?;
        let guess = async |password: &str| {
            client.delete_user(&client.people(None).await?.body.data[0].name).await?;
            let user = json!({"email": author.email, "role": "viewer", "password": password});
            call(cluster, 0, &other.key, "POST", "/v1/users", Some(&user)).await?.ok(201)?;
            anyhow::Ok(sign_in(cluster, 0, &author.email, password).await?.status)
        };
        for number in 0..5 {
            same("an early guess", guess(&format!("wrong guess {number}")).await?, 201)?;
        }
        same("late guesses", [guess("a wrong guess").await?, guess(PASSWORD).await?], [401; 2])?;
        client.sign_in(&author.email, PASSWORD, Some(&author.home.id)).await?;
        Ok(())
    })
    .await;
}

#[tier::api]
async fn many_sign_ins_to_one_tenant_leave_the_other_open() {
    on_shared_nodes(async |cluster| {
        let author = Person::new(cluster, "viewer").await?;
        author.join_another(cluster, "another password").await?;
        same("the first", at_once(cluster, 6, &author.email, PASSWORD).await?, vec![201; 6])?;
        same("the other", sign_in(cluster, 0, &author.email, "another password").await?.status, 201)
    })
    .await;
}
