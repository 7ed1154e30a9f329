//! The cost of a guardrail call for a short prompt, beside a scan of the same prompt.

use std::time::Duration;

use anyhow::Result;
use clap::Args;
use serde_json::{Value, json};

use crate::load::{closed_loop, request};
use crate::sample::{HEAD, Medians};
use crate::skep::{Limits, Skep};
use crate::table::{Table, line, preamble};

const CONNECTIONS: usize = 8;
/// Every request has this prompt, so its verdict is cached. Masking is then the largest part that it can be.
const PROMPT: &str = "Could you summarise the three main points of yesterday's meeting about the new \
                      warehouse, and draft a short reply that proposes Tuesday afternoon for the next one?";

/// Options of this benchmark.
#[derive(Debug, Args)]
pub(crate) struct Plan {
    /// Seconds per cell
    #[arg(long, default_value_t = 2.0)]
    secs: f64,
    /// Rounds, contestants in turn; medians are reported
    #[arg(long, default_value_t = 5)]
    rounds: usize,
}

/// The scan, and then the guardrails with the fields that `LiteLLM` sends.
fn requests() -> [(&'static str, Value); 3] {
    let messages = json!([{"role": "user", "content": PROMPT}]);
    let id = "0b0e6f0c-3f0e-4c56-9d52-6f3a1c1f7a10";
    let litellm = json!({
        "input_type": "request", "texts": [PROMPT], "structured_messages": messages, "model": "chat",
        "images": null, "tools": null, "tool_calls": null, "additional_provider_specific_params": {},
        "litellm_call_id": id, "litellm_trace_id": id, "litellm_version": "1.0.0",
        "request_data": {"user_api_key_hash": id}, "request_headers": {"content-type": "application/json"},
    });
    let lakera = json!({
        "messages": messages, "payload": true, "breakdown": true, "dev_info": true,
        "project_id": null, "metadata": null,
    });
    [
        ("POST /v1/scan", json!({"docs": [{"content": PROMPT}], "options": {"source": "prompt"}})),
        ("POST /litellm/beta/litellm_basic_guardrail_api", litellm),
        ("POST /lakera/v2/guard", lakera),
    ]
}

pub(crate) async fn run(plan: &Plan) -> Result<()> {
    preamble("guardrail: a short prompt through the guardrails and as a scan, at node 1 of three");
    let skep = Skep::start().await?;
    let key = skep.tenant("gateway", Limits::Vast).await?.key;
    let address = skep.address(0);
    let contestants = requests();
    let mut samples = contestants.each_ref().map(|_| Vec::new());
    for _ in 0..plan.rounds {
        for ((name, body), samples) in contestants.iter().zip(&mut samples) {
            let asked = request(name, &address, Some(&key), Some(&body.to_string()));
            let time = Duration::from_secs_f64(plan.secs);
            samples
                .push(closed_loop(&address, vec![asked; CONNECTIONS], time, &skep.pids()).await?);
        }
    }
    let medians = samples.map(|samples| Medians::of(&samples));
    let mut table = Table::new(&[&["request"], HEAD.as_slice()].concat());
    for ((name, _), medians) in contestants.iter().zip(&medians) {
        table.row([&[(*name).to_owned()], &medians.cells()[..]].concat());
    }
    table.print();
    for ((name, _), guardrail) in contestants.iter().zip(&medians).skip(1) {
        line(&format!("{name}: {} of a scan", guardrail.ratio(&medians[0])));
    }
    skep.stop().await
}
