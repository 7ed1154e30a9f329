//! Below the prefixes of other programs, unknown fields and parameters are no mistakes, and the response names them.

use anyhow::{Context, Result, ensure};
use tests::Cluster;
use tests::raw::Request;

use super::routes::Route;
use crate::stage::same;

/// Queries with an unknown parameter, which is `surprise`.
const QUERIES: [&str; 2] = ["surprise=1", "%73urprise"];
/// Bodies with unknown fields, and how the header names one of them.
const BODIES: [(&str, &str); 3] = [
    (r#"{"surprise":1}"#, "/surprise"),
    (r#"{"sur/pr~ise":null}"#, "/sur%7E1pr%7E0ise"),
    (r#"{"tenant_id":"x","is_admin":"admin","balance":1}"#, "/is_admin"),
];

/// These requests may succeed, and so change something.
pub(super) async fn try_all(cluster: &Cluster, routes: &[Route]) -> Result<()> {
    let mut failures = Vec::new();
    for (n, route) in routes.iter().filter(|route| route.ignores_the_unknown()).enumerate() {
        let tried = try_route(&cluster.url(n % cluster.len()), route).await;
        failures.extend(tried.err().map(|error| format!("{}: {error:#}", route.name())));
    }
    ensure!(failures.is_empty(), "unknown input is not ignored:\n{}", failures.join("\n"));
    Ok(())
}

async fn try_route(url: &str, route: &Route) -> Result<()> {
    let plain = Outcome::of(route.request(""), url).await?;
    for query in QUERIES {
        let outcome = Outcome::of(route.request(query), url).await?;
        outcome.differs_only_by("?surprise", &plain).context(query)?;
    }
    if route.takes_a_body() {
        let plain = Outcome::of(route.valid_line().json("{}"), url).await?;
        for (body, name) in BODIES {
            let outcome = Outcome::of(route.valid_line().json(body), url).await?;
            outcome.differs_only_by(name, &plain).context(body)?;
        }
    }
    Ok(())
}

/// The parts of a response that unknown input could change.
struct Outcome {
    status: u16,
    mistakes: serde_json::Value,
    ignored: String,
}

impl Outcome {
    async fn of(request: Request, url: &str) -> Result<Outcome> {
        let response = request.send(url).await?;
        Ok(Outcome {
            status: response.status,
            mistakes: response.json().unwrap_or_default()["errors"].clone(),
            ignored: response.header("skep-ignored").unwrap_or_default().to_owned(),
        })
    }

    fn differs_only_by(&self, name: &str, plain: &Outcome) -> Result<()> {
        same("status", self.status, plain.status)?;
        ensure!(self.status != 500, "the status is 500");
        same("mistakes", &self.mistakes, &plain.mistakes)?;
        same("ignored in a request without unknown input", plain.ignored.as_str(), "")?;
        let is_named = self.ignored.split(", ").any(|ignored| ignored == name);
        ensure!(is_named, "Skep-Ignored is {:?}, with the status {}", self.ignored, self.status);
        Ok(())
    }
}
