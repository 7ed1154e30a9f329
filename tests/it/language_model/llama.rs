//! Tests answers against `llama-server` of llama.cpp with a small instruction model, such as SmolLM2-360M-Instruct.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Result, ensure};
use tests::raw::Request;
use tests::{Cluster, Options, free_ports};
use tokio::process::Command;

use super::{DEPOSIT, QUESTION, ask, cited};
use crate::documents::create;
use crate::stage::{eventually, same, skipped};

const END: &str = "The lease ends on 31 May 2028.";
const RENT: &str = "The rent of Oak House is 700 euros a month.";

#[tier::models]
async fn a_small_real_model_makes_no_answer_worse() -> Result<()> {
    let variables = ["SKEP_LLAMA_SERVER", "SKEP_LLAMA_MODEL"].map(std::env::var_os);
    let [Some(server), Some(model)] = variables else {
        skipped("answers by a real language model", "set SKEP_LLAMA_SERVER and SKEP_LLAMA_MODEL");
        return Ok(());
    };
    let port = free_ports(1)?[0].http.to_string();
    let mut command = Command::new(server);
    command.arg("--model").arg(model).args(["--host", "127.0.0.1", "--port", &port]);
    command.args("--threads 1 --parallel 1 --ctx-size 1024 --temp 0 --n-predict 48".split(' '));
    let _server = command.stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true).spawn()?;
    let url = format!("http://127.0.0.1:{port}");
    eventually("llama-server", Duration::from_secs(120), async || {
        same("status", Request::get("/health").send(&url).await?.status, 200)
    })
    .await?;

    let options = Options::default().set(&format!("answers.endpoint={url}/v1"));
    let cluster = Cluster::start(1, options.set("answers.timeout_s=120")).await?;
    create(&cluster.clients()?, &format!("Alder Lodge\n\n{DEPOSIT} Pets are not allowed. {END}"))
        .await?;
    create(&cluster.clients()?, &format!("Oak House\n\n{RENT} The caretaker is Mrs. Ash.")).await?;
    let mut answers = Vec::new();
    for (question, right) in [
        (QUESTION, Some(DEPOSIT)),
        ("When does the lease of Alder Lodge end?", Some(END)),
        ("What is the rent of Oak House?", Some(RENT)),
        ("How much is the deposit for Oak House?", None),
        ("What is the rent of Birch House?", None),
    ] {
        let answer = ask(&cluster, question).await?;
        ensure!(cited(&answer).first().copied() == right, "{question} {answer:?}");
        answers.push(answer);
    }
    ensure!(answers.iter().any(|answer| answer.answered_by == "model"), "{answers:?}");
    Ok(())
}
