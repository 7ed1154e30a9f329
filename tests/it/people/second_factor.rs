//! Codes of an authenticator app, and recovery codes.

use anyhow::{Context as _, Result};
use futures::future::try_join_all;
use serde_json::{Value, json};
use tests::Cluster;
use tests::raw::Response;
use totp_rs::Totp;

use super::joining::{choose, link};
use super::{PASSWORD, Person, Tokens, post};
use crate::stage::{call, on_shared_nodes, same, text};

const BEGIN: &str = "/v1/second-factor";
const REMOVE: &str = "/v1/second-factor/remove";
const SIGN_IN: &str = "/v1/sessions";

/// A second factor that was just set up.
struct Enrolled {
    used: String,
    next: String,
    recovery: Vec<String>,
}

impl Person {
    /// An empty code is none.
    async fn prove(
        &self,
        cluster: &Cluster,
        node: usize,
        target: &str,
        code: &str,
    ) -> Result<Response> {
        let mut body = json!({"email": self.email, "password": PASSWORD});
        if !code.is_empty() {
            body["code"] = json!(code);
        }
        post(cluster, node, target, body).await
    }

    async fn enrol(&self, cluster: &Cluster, code: &str) -> Result<Enrolled> {
        let url = text(&self.prove(cluster, 0, BEGIN, code).await?.ok(200)?, "url")?;
        let app = Totp::from_url(url).ok().context("no URL of an app")?;
        let now = jsonwebtoken::get_current_timestamp();
        let [used, next] = [now, now + 30].map(|time| app.generate(time).to_string());
        let set: Value =
            self.prove(cluster, 1, "/v1/second-factor/confirm", &used).await?.ok(200)?;
        same(
            "the new session",
            Tokens::of(&set["session"])?.statuses(cluster, "/v1/me").await?,
            vec![200; 3],
        )?;
        let token = Tokens::of(&set["session"])?.access;
        let me = call(cluster, 0, &token, "GET", "/v1/me", None).await?.ok(200)?;
        same("the own factor", &me["user"]["second_factor"], &json!(true))?;
        same("the own address", &me["user"]["email_verified"], &json!(false))?;
        Ok(Enrolled {
            used,
            next,
            recovery: serde_json::from_value(set["recovery_codes"].clone())?,
        })
    }
}

#[tier::api]
async fn a_code_and_a_recovery_code_work_once_also_when_nodes_race() {
    on_shared_nodes(async |cluster| {
        let person = Person::new(cluster, "viewer").await?;
        let Enrolled { used, next, recovery } = person.enrol(cluster, "").await?;
        for code in [format!("{} {}", &next[..3], &next[3..]), recovery[0].to_uppercase()] {
            let responses =
                try_join_all((0..3).map(|node| person.prove(cluster, node, SIGN_IN, &code)))
                    .await?;
            let mut statuses = Vec::from_iter(responses.iter().map(|it| it.status));
            statuses.sort_unstable();
            same("statuses", statuses, vec![201, 422, 422])?;
        }
        same(
            "the code of the set-up",
            person.prove(cluster, 0, SIGN_IN, &used).await?.status,
            422,
        )?;
        for target in [SIGN_IN, BEGIN, REMOVE] {
            person.prove(cluster, 2, target, "").await?.problem(403, "code_required")?;
        }
        let facade = post(
            cluster,
            0,
            "/apfa/token",
            json!({"username": person.email, "password": PASSWORD}),
        )
        .await?;
        same("the facade", facade.status, 403)?;
        let replaced = person.enrol(cluster, &recovery[1]).await?;
        same(
            "a former recovery code",
            person.prove(cluster, 0, SIGN_IN, &recovery[2]).await?.status,
            422,
        )?;
        person.prove(cluster, 0, REMOVE, &replaced.next).await?.ok(200)?;
        person.sign_in(cluster).await.map(drop)
    })
    .await;
}

#[tier::api]
async fn a_tenant_demands_the_factor_and_an_admin_helps_after_a_lock_or_a_loss() {
    on_shared_nodes(async |cluster| {
        let person = Person::new(cluster, "viewer").await?;
        let earlier = person.sign_in(cluster).await?;
        same("before", earlier.statuses(cluster, "/v1/me").await?, vec![200; 3])?;
        person
            .admin(cluster, "PUT /v1/sign-in-rules", json!({"require_second_factor": true}))
            .await?
            .ok(200)?;
        same("an earlier session", earlier.statuses(cluster, "/v1/me").await?, vec![401; 3])?;
        same("its refresh", earlier.refresh(cluster, 1).await?.status, 401)?;
        person.prove(cluster, 0, SIGN_IN, "").await?.problem(403, "second_factor_missing")?;
        let code = &person.enrol(cluster, "").await?.recovery[0];
        person.prove(cluster, 0, REMOVE, code).await?.problem(409, "conflict")?;
        for node in 0..10 {
            same("a guess", person.prove(cluster, node, SIGN_IN, "guess").await?.status, 422)?;
        }
        same("a reset", choose(cluster, &link(cluster, &person).await?, PASSWORD).await?, 200)?;
        same("still locked", person.prove(cluster, 0, SIGN_IN, code).await?.status, 429)?;
        person.change(cluster, json!({"unlock": true})).await?;
        person.prove(cluster, 0, SIGN_IN, code).await?.ok(201)?;
        person.change(cluster, json!({"reset_second_factor": true})).await?;
        person.prove(cluster, 0, SIGN_IN, "").await?.problem(403, "second_factor_missing").map(drop)
    })
    .await;
}
