//! `skep mcp`: the Model Context Protocol over stdio. Invariant: stdout has only JSON-RPC, one message a line.

use client::mcp::Bridge;

use crate::Context;
use crate::failure::Failure;

pub async fn run(context: &Context) -> Result<(), Failure> {
    let bridge = Bridge::new(context.relay()?, context.global.tenant.as_deref())?;
    let print = |reply: &serde_json::Value| {
        // Desktop clients keep stderr as the log of a server.
        if let Some(reason) = reply["error"]["message"].as_str() {
            context.output.note(reason);
        }
        context.output.json(reply)
    };
    Ok(bridge.serve(std::io::stdin(), print).await?)
}
