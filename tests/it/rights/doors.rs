//! Sends a valid request for every operation of tenants through each of its doors, in a situation for each guard. The
//! routes and facades must refuse what `guards.txt` states, and a tool of MCP what its route refuses. `background.rs` has
//! the schedules and pipelines.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use protocol::features::Feature;
use serde_json::{Value, json};
use tests::raw::{Request, Response};
use tests::routes::{self, Route, SMALL_BYTES};
use tests::{Cluster, Options};

use super::guards::{TOOLS, stated};
use crate::backup::site::Site;
use crate::models::bundle;
use crate::payments::stand_in::StandIn;
use crate::search::serve;
use crate::sso::provider::Provider;
use crate::stage::{Account, call, on_nodes, operator, same, text, unlimited_account};

mod background;
mod subjects;

/// A word that only the guarded document has.
const SECRET: &str = "Quillfeather";
const COLLECTION: &str = "web";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Guard {
    None,
    /// The caller is a user whose role has only the scope `usage:read`.
    Right,
    /// The caller is an editor, and the document is restricted.
    Grant,
    /// All features are closed.
    Closed,
    Suspension,
    Quota,
    Hold,
}

impl Guard {
    const ALL: [Self; 7] = [
        Self::None,
        Self::Right,
        Self::Grant,
        Self::Closed,
        Self::Suspension,
        Self::Quota,
        Self::Hold,
    ];
}

/// A tenant with a document, in which one guard is tried.
struct Situation<'a> {
    cluster: &'a Cluster,
    guard: Guard,
    home: Account,
    /// The path of the document.
    document: String,
}

impl<'a> Situation<'a> {
    async fn new(cluster: &'a Cluster, guard: Guard, external_id: &str) -> Result<Self> {
        let home = unlimited_account(cluster, "has guards").await?;
        let mut situation = Self { cluster, guard, home, document: String::new() };
        let document = json!({"title": SECRET, "metadata": {"of": SECRET}, "collection": COLLECTION,
            "external_id": external_id, "text": format!("The rent is due to {SECRET}.")});
        let made = situation.ask("POST", "/v1/documents", document).await?;
        situation.document = format!("/v1/documents/{}", text(&made, "id")?);
        Ok(situation)
    }

    /// Sends a request of the operator for the tenant, which must succeed. `null` is no body.
    async fn ask(&self, method: &str, target: &str, body: Value) -> Result<Value> {
        let request = Request::new(method, target).bearer(self.cluster.admin_key()?);
        let request = request.header("X-Tenant-Id", &self.home.id);
        let request = if body.is_null() { request } else { request.json(body.to_string()) };
        let response = request.send(&self.cluster.url(0)).await?;
        ensure!(response.status < 300, "{method} {target}: {}", response.text());
        response.json()
    }

    /// Puts the guard in place, and returns the credential that meets it.
    async fn enter(&self) -> Result<String> {
        let of_tenant = async |method, part: &str, body: Value| {
            let target = format!("/v1/tenants/{}/{part}", self.home.id);
            operator(self.cluster, 0, method, &target, Some(&body)).await?.ok(200)
        };
        match self.guard {
            Guard::None => {}
            Guard::Right => {
                self.ask("PUT", "/v1/roles/counts", json!({"scopes": ["usage:read"]})).await?;
                return self.user("counts").await;
            }
            Guard::Grant => {
                let access = json!({"restricted": true, "grants": []});
                self.ask("PUT", &format!("{}/access", self.document), access).await?;
                return self.user("editor").await;
            }
            Guard::Closed => {
                for feature in Feature::ALL.map(Feature::name) {
                    of_tenant("PUT", &format!("features/{feature}"), json!({"enabled": false}))
                        .await?;
                }
            }
            Guard::Suspension => drop(of_tenant("POST", "suspend", json!({})).await?),
            Guard::Quota => {
                let plan = json!({"plan": "enterprise", "overrides": {"per_day": 0, "rate": null,
                    "burst": null, "key_rate": null, "key_burst": null}});
                of_tenant("PUT", "plan", plan).await?;
            }
            Guard::Hold => {
                let target = format!("/v1/collections/{COLLECTION}");
                self.ask("PUT", &target, json!({"legal_hold": true})).await?;
            }
        }
        Ok(self.home.key.clone())
    }

    async fn user(&self, role: &str) -> Result<String> {
        let client = self.cluster.client_of(0, &self.home.key)?;
        client.put_user("caller", role).await?;
        Ok(client.user_token("caller").await?.body.access_token)
    }

    /// Fails unless the first text, title and metadata of the document can be read.
    async fn check_kept(&self) -> Result<()> {
        let first =
            self.ask("GET", &format!("{}?version=1&text=true", self.document), Value::Null).await?;
        ensure!(text(&first, "text")?.contains(SECRET), "the first text is gone: {first}");
        let target = format!("{}/versions?order=asc", self.document);
        let versions = self.ask("GET", &target, Value::Null).await?;
        let mut replaced =
            versions["data"].as_array().into_iter().flatten().filter_map(|it| it.get("replaced"));
        let oldest = replaced.next().unwrap_or(&first);
        same("the first fields", [&oldest["title"], &oldest["metadata"]["of"]], [&json!(SECRET); 2])
    }
}

/// For each operation, the code of its problem; an empty one for a success.
type Outcomes<'a> = BTreeMap<&'a str, String>;

fn outcome(guard: Guard, response: &Response) -> Result<String> {
    ensure!(guard != Guard::Grant || !response.text().contains(SECRET), "{}", response.text());
    if response.status < 400 {
        return Ok(String::new());
    }
    text(&response.json()?, "code")
}

/// Sends all operations, the deletions last, and compares the tools with them.
async fn outcomes<'a>(
    cluster: &Cluster,
    guard: Guard,
    routes: &'a [Route<'a>],
    (site, provider): (&Site, &Provider),
) -> Result<Outcomes<'a>> {
    let situation = Situation::new(cluster, guard, "lease").await?;
    let url = cluster.url(0);
    let mut ids = routes::fixtures(routes, &url, &situation.home.key, &site.address).await?;
    subjects::add(&situation, provider, &mut ids).await?;
    let credential = situation.enter().await?;
    let mut of_tools = Vec::new();
    for (tool, id) in TOOLS {
        let route = routes.iter().find(|route| route.id() == id).context(id)?;
        let mut arguments = route.input(&ids, SMALL_BYTES).json().unwrap_or_default();
        if route.path.contains("{id}") {
            arguments["id"] = json!(ids["documents"]);
        }
        let params = json!({"name": tool, "arguments": arguments});
        let message = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params});
        let response = call(cluster, 0, &credential, "POST", "/mcp", Some(&message)).await?;
        let of_route = response.json()?["result"]["structuredContent"]["code"].take();
        of_tools.push((id, of_route.as_str().map_or(outcome(guard, &response)?, str::to_owned)));
    }
    let mut outcomes = Outcomes::new();
    let mut sent = Vec::from_iter(routes.iter().filter(|route| !route.is_endless()));
    sent.sort_by_key(|route| {
        (route.method != "GET", route.method == "DELETE" || route.id() == "erasures_create")
    });
    for route in sent.into_iter().filter(|route| !route.path.starts_with("/signed/")) {
        let mut ids = ids.clone();
        let own = subjects::of(&situation, route.id(), &ids).await;
        ids.extend(own.with_context(|| format!("the subject of {}", route.id()))?);
        let credential = ids.get("credential").unwrap_or(&credential);
        let mut request = route.input(&ids, SMALL_BYTES).request(credential);
        if route.id() == "erasures_create" {
            let body = json!({"documents": [ids["documents"]]}).to_string();
            request = Request::post(route.path).bearer(credential).json(body);
        }
        if route.id() == "documents_release" {
            let document =
                situation.ask("GET", &situation.document, Value::Null).await.unwrap_or_default();
            let body =
                json!({"version": document["version"].as_u64().unwrap_or(1), "start": 0, "end": 1});
            request = Request::post(&format!("{}/release", situation.document))
                .bearer(credential)
                .json(body.to_string());
        }
        let response = request.send(&url).await?;
        outcomes.insert(route.id(), outcome(guard, &response).with_context(|| route.name())?);
    }
    for (id, of_tool) in of_tools {
        same(&format!("the tool for {id}"), &of_tool, &outcomes[id])?;
    }
    if guard == Guard::Grant {
        let document = situation.ask("GET", &situation.document, Value::Null).await?;
        same("the version", &document["version"], &json!(1))?;
    }
    if [Guard::Right, Guard::Grant, Guard::Hold].contains(&guard) {
        situation.check_kept().await?;
    }
    Ok(outcomes)
}

#[tier::api]
async fn each_guard_holds_for_every_operation_at_its_route_facade_and_tool() {
    let site = Site::start().await.unwrap();
    let provider = Provider::start().await.unwrap();
    let stripe = StandIn::start().await.unwrap();
    let options = stripe
        .settings(Options::default())
        .set("payments.plans=pro")
        .set("http.public_url=https://skep.example");
    let options = options.set(&format!("fetch.allow={},{}", site.address, provider.address));
    // The site takes no mail, so that stays in the outbox.
    let options = options
        .set(&format!("mail.url=smtp://{}", site.address))
        .set("mail.from=skep@skep.example");
    on_nodes(1, options, async |cluster| {
        let cluster = &*cluster;
        serve(cluster, "encoder", bundle("vector.tar")?).await?;
        serve(cluster, "reranker", bundle("ranker.tar")?).await?;
        let plan = json!({"base_minor": 4900});
        operator(cluster, 0, "PUT", "/v1/plans/pro", Some(&plan)).await?.ok(200)?;
        let terms = json!({"collect": true});
        operator(cluster, 0, "PATCH", "/v1/books/terms", Some(&terms)).await?.ok(200)?;
        let document = Request::get("/openapi.json").send(&cluster.url(0)).await?.ok(200)?;
        let routes = routes::all(&document)?;
        let all = Guard::ALL.map(async |guard| {
            outcomes(cluster, guard, &routes, (&site, &provider))
                .await
                .with_context(|| format!("{guard:?}"))
        });
        let all = try_join_all(all).await?;
        let with = |guard: Guard, codes: &[&str]| -> BTreeSet<&str> {
            let refused =
                all[guard as usize].iter().filter(|(_, code)| codes.contains(&code.as_str()));
            refused.filter(|(id, code)| all[0][*id] != **code).map(|(id, _)| *id).collect()
        };
        // A write that fails anyway would not show its guards.
        let writes = routes.iter().filter(|route| route.method != "GET").map(Route::id);
        let outcomes = writes.filter_map(|id| all[0].get_key_value(id));
        let failed = Vec::from_iter(outcomes.filter(|(_, code)| !code.is_empty()));
        same("writes that fail without a guard", failed, Vec::new())?;
        let found = [
            ("counts for quotas", with(Guard::Quota, &["plan_limit"])),
            ("refused by a hold", with(Guard::Hold, &["conflict"])),
        ];
        let stated = stated();
        let difference = |(heading, found): &(&str, BTreeSet<&str>)| {
            let listed = stated.get(heading).cloned().unwrap_or_default();
            Vec::from_iter(found.symmetric_difference(&listed).map(|id| format!("{heading}: {id}")))
        };
        same("differences", found.iter().flat_map(difference).collect(), Vec::<String>::new())
    })
    .await;
}
