//! A person is suspended, or leaves and has a successor.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use tests::{Cluster, Options};

use super::{PASSWORD, Person, send, sign_in};
use crate::backup::{back_up, options, revived};
use crate::stage::{call, eventually, on_shared_nodes, restart_owner, same, text};

/// An admin with restricted documents, three keys and a schedule.
struct Leaver {
    person: Person,
    /// A session, an issued token, and the keys.
    credentials: Vec<String>,
    successor: Person,
}

impl Leaver {
    async fn new(cluster: &Cluster, documents: usize) -> Result<Self> {
        let person = Person::new(cluster, "admin").await?;
        let successor = Person::of(cluster, &person.home, "viewer").await?;
        let session = person.sign_in(cluster).await?.access;
        let documents = Vec::from_iter(
            (0..documents).map(|it| json!({"text": format!("Note {it}."), "restricted": true})),
        );
        for documents in documents.chunks(250) {
            send(cluster, &session, "POST /v1/documents/batch", json!({"documents": documents}))
                .await?
                .ok(200)?;
        }
        let issued = person
            .admin(cluster, &format!("POST {}/tokens", person.path()), json!({}))
            .await?
            .ok(201)?;
        let mut credentials = vec![session, text(&issued, "access_token")?];
        // The last key is made by the first one.
        for maker in 0..3 {
            let key = send(cluster, &credentials[maker], "POST /v1/keys", json!({"name": "own"}))
                .await?
                .ok(201)?;
            same("the maker", text(&key, "made_by")?, person.name.clone())?;
            credentials.push(text(&key, "api_key")?);
        }
        let job = json!({"type": "scan", "documents": [{"id": "a", "content": "hello"}]});
        send(
            cluster,
            &credentials[4],
            "POST /v1/schedules",
            json!({"cron": "30 2 29 2 *", "job": job}),
        )
        .await?
        .ok(201)?;
        let leaver = Self { person, credentials, successor };
        leaver.all_get(cluster, 200).await.map(|()| leaver)
    }

    async fn all_get(&self, cluster: &Cluster, status: u16) -> Result<()> {
        for (number, credential) in self.credentials.iter().enumerate() {
            for node in 0..cluster.len() {
                same(
                    &format!("credential {number} on node {node}"),
                    call(cluster, node, credential, "GET", "/v1/me", None).await?.status,
                    status,
                )?;
            }
        }
        Ok(())
    }

    async fn leave(&self, cluster: &Cluster, is_dry_run: bool) -> Result<Value> {
        let body = json!({"to": self.successor.email, "dry_run": is_dry_run});
        self.person
            .admin(cluster, &format!("POST {}/handover", self.person.path()), body)
            .await?
            .ok(200)
    }

    async fn has_left(&self, cluster: &Cluster, documents: usize) -> Result<()> {
        self.all_get(cluster, 401).await?;
        sign_in(cluster, 0, &self.person.email, PASSWORD).await?.problem(403, "user_suspended")?;
        let token = self.successor.sign_in(cluster).await?.access;
        let mut owned = 0;
        let mut query = Some(String::new());
        while let Some(cursor) = query {
            let page =
                send(cluster, &token, &format!("GET /v1/documents?limit=100{cursor}"), Value::Null)
                    .await?
                    .ok(200)?;
            owned += page["data"]
                .as_array()
                .context("no data")?
                .iter()
                .filter(|it| it["my_role"] == "owner")
                .count();
            query = page["next_cursor"].as_str().map(|next| format!("&cursor={next}"));
        }
        same("documents of the successor", owned, documents)?;
        let schedule =
            send(cluster, &token, "GET /v1/schedules", Value::Null).await?.ok(200)?["data"][0]
                .take();
        same(
            "the schedule",
            json!([schedule["owner"], schedule["status"]]),
            json!([self.successor.name, "active"]),
        )
    }
}

/// The numbers of documents, schedules and keys.
fn counts(handover: &Value) -> Value {
    let of = |kind: &str| &handover["handed_over"][kind]["count"];
    json!([of("documents"), of("schedules"), handover["revoked_keys"].as_array().map(Vec::len)])
}

#[tier::api]
async fn a_handover_does_what_its_preview_says_and_keeps_the_grants_of_others() {
    on_shared_nodes(async |cluster| {
        let leaver = Leaver::new(cluster, 3).await?;
        let Leaver { person, successor, .. } = &leaver;
        let preview = leaver.leave(cluster, true).await?;
        same("the preview", counts(&preview), json!([3, 1, 3]))?;
        let erasure = person
            .admin(cluster, "POST /v1/erasures/preview", json!({"user": person.name}))
            .await?
            .text();
        ensure!(erasure.contains("schedules of the user, which keep running"), "{erasure}");
        leaver.all_get(cluster, 200).await?;
        person.admin(cluster, "PUT /v1/users/guest", json!({"role": "viewer"})).await?.ok(200)?;
        let access = format!(
            "/v1/documents/{}/access",
            preview["handed_over"]["documents"]["ids"][0].as_str().context("no id")?
        );
        let grants = [(&*person.name, "owner"), (&successor.name, "viewer"), ("guest", "editor")]
            .map(|(user, role)| json!({"user": user, "role": role}));
        person
            .admin(cluster, &format!("PUT {access}"), json!({"restricted": true, "grants": grants}))
            .await?
            .ok(200)?;
        same("the handover", counts(&leaver.leave(cluster, false).await?), json!([3, 1, 3]))?;
        leaver.has_left(cluster, 3).await?;
        let grants =
            person.admin(cluster, &format!("GET {access}"), Value::Null).await?.ok(200)?["grants"]
                .take();
        same(
            "grants",
            json!([grants[0]["user"], grants[1]["user"], grants[2]]),
            json!(["guest", successor.name, null]),
        )?;
        same("a second one", counts(&leaver.leave(cluster, false).await?), json!([0, 0, 0]))?;
        let erasure = person
            .admin(cluster, "POST /v1/erasures/preview", json!({"user": person.email}))
            .await?
            .ok(200)?;
        same("left to erase", &erasure["erased"], &json!({"users": 1}))
    })
    .await;
}

#[tier::api]
async fn a_suspension_stops_the_keys_until_its_end_and_beyond_a_deletion() {
    on_shared_nodes(async |cluster| {
        let mut leaver = Leaver::new(cluster, 0).await?;
        leaver.person.change(cluster, json!({"suspended": true})).await?;
        leaver.all_get(cluster, 401).await?;
        leaver.person.change(cluster, json!({"suspended": false})).await?;
        same(
            "the session",
            send(cluster, &leaver.credentials.remove(0), "GET /v1/me", Value::Null).await?.status,
            401,
        )?;
        leaver.all_get(cluster, 200).await?;
        leaver.person.change(cluster, json!({"suspended": true})).await?;
        leaver
            .person
            .admin(cluster, &format!("DELETE {}", leaver.person.path()), Value::Null)
            .await?
            .ok(200)?;
        leaver.all_get(cluster, 401).await
    })
    .await;
}

#[tier::api]
async fn the_last_admin_stays_also_when_two_step_down_at_once() {
    on_shared_nodes(async |cluster| {
        let first = Person::new(cluster, "admin").await?;
        first
            .admin(cluster, "PUT /v1/users/never-signs-in", json!({"role": "admin"}))
            .await?
            .ok(200)?;
        let token = first.sign_in(cluster).await?.access;
        let path = first.path();
        let demotion = json!({"role": "viewer"});
        for (line, body) in [
            (format!("PUT {path}"), demotion.clone()),
            (format!("PATCH {path}"), json!({"suspended": true})),
            (format!("DELETE {path}"), Value::Null),
            (format!("POST {path}/handover"), json!({"to": "never-signs-in"})),
            ("POST /v1/erasures".to_owned(), json!({"user": first.name})),
        ] {
            send(cluster, &token, &line, body).await?.problem(409, "conflict").context(line)?;
        }
        let second = Person::of(cluster, &first.home, "admin").await?;
        let other_token = second.sign_in(cluster).await?.access;
        let other_path = second.path();
        let (one, other) = tokio::try_join!(
            call(cluster, 1, &token, "PUT", &path, Some(&demotion)),
            call(cluster, 2, &other_token, "PUT", &other_path, Some(&demotion))
        )?;
        same("statuses", [one.status.min(other.status), one.status.max(other.status)], [200, 409])
    })
    .await;
}

#[tier::faults]
async fn a_person_with_a_thousand_documents_leaves_across_the_death_of_the_owner() -> Result<()> {
    let mut cluster = Cluster::start(3, Options::default()).await?;
    let leaver = Leaver::new(&cluster, 1_000).await?;
    let Leaver { person, successor, .. } = &leaver;
    let within = Duration::from_secs(60);
    let client = cluster.clients_of(&person.home.key)?;
    let request = tests::raw::Request::post(&format!("{}/handover", person.path()))
        .bearer(&person.home.key)
        .json(json!({"to": successor.name}).to_string());
    let url = cluster.url(0);
    let interrupted = tokio::spawn(async move { request.send(&url).await.map(drop) });
    eventually("the suspension", within, async || {
        ensure!(
            person
                .admin(&cluster, &format!("GET {}", person.path()), Value::Null)
                .await?
                .ok(200)?["suspended"]
                == true
        );
        Ok(())
    })
    .await?;
    restart_owner(&mut cluster, &client).await?;
    // Its node may have been the owner.
    drop(interrupted.await?);
    cluster.wait_whole().await?;
    eventually("the rest", within, async || leaver.leave(&cluster, false).await).await?;
    leaver.has_left(&cluster, 1_000).await
}

#[tier::faults]
async fn a_person_who_left_after_the_backup_has_left_after_its_restore() -> Result<()> {
    let to = tempfile::tempdir()?;
    let site = crate::backup::site::Site::start().await?;
    let old = Cluster::start(1, options(to.path()).set(&site.allowed())).await?;
    let leaver = Leaver::new(&old, 3).await?;
    let webhook = json!({"url": site.url("/webhook"), "events": ["job.failed"]});
    send(&old, &leaver.credentials[0], "POST /v1/webhooks", webhook).await?.ok(201)?;
    let person = &leaver.person;
    let moved = text(
        &person
            .admin(&old, "POST /v1/documents", json!({"text": "A reference."}))
            .await?
            .ok(201)?,
        "id",
    )?;
    let former = Person::of(&old, &person.home, "viewer").await?;
    let members = "POST /v1/groups/legal/members";
    person.admin(&old, "PUT /v1/groups/legal", json!({})).await?.ok(200)?;
    person.admin(&old, members, json!({"add": [leaver.successor.name]})).await?.ok(200)?;
    back_up(&old, 0).await?;
    person.admin(&old, members, json!({"remove": [leaver.successor.name]})).await?.ok(200)?;
    former.admin(&old, &format!("DELETE {}", former.path()), Value::Null).await?.ok(200)?;
    let erasure = text(
        &former.admin(&old, "POST /v1/erasures", json!({"user": former.email})).await?.ok(202)?,
        "id",
    )?;
    person
        .admin(&old, "PUT /v1/collections/staff/access", json!({"restricted": true, "grants": []}))
        .await?
        .ok(200)?;
    person
        .admin(&old, &format!("PATCH /v1/documents/{moved}"), json!({"collection": "staff"}))
        .await?
        .ok(200)?;
    same(
        "webhooks",
        &leaver.leave(&old, false).await?["handed_over"]["webhooks"]["ids"],
        &json!(["1"]),
    )?;
    let new = revived(old, to.path(), &[], Options::default()).await?;
    let webhook = leaver.person.admin(&new, "GET /v1/webhooks/1", Value::Null).await?.ok(200)?;
    same("the webhook", text(&webhook, "owner")?, leaver.successor.name.clone())?;
    leaver.has_left(&new, 3).await?;
    let left = person.admin(&new, "GET /v1/groups/legal/members", Value::Null).await?.ok(200)?;
    same("members", &left["data"], &json!([]))?;
    let erasure = crate::erasures::completed(&new.clients_of(&person.home.key)?, &erasure).await?;
    same("erased users", &json!(erasure)["certificate"]["erased"]["users"], &json!(1))?;
    let outsider = leaver.successor.sign_in(&new).await?.access;
    same(
        "the moved document",
        send(&new, &outsider, &format!("GET /v1/documents/{moved}"), Value::Null).await?.status,
        404,
    )?;
    leaver.person.change(&new, json!({"suspended": false})).await?;
    same(
        "a revoked key",
        send(&new, &leaver.credentials[2], "GET /v1/me", Value::Null).await?.status,
        401,
    )?;
    same(
        "in the list",
        &leaver.person.admin(&new, "GET /v1/keys/2", Value::Null).await?.ok(200)?["blocked"],
        &json!(true),
    )
}
