//! A published classifier as the thorough detector, and a threshold for a share of false alarms.

use std::path::Path;

use anyhow::{Result, ensure};
use client::documents::Redline;
use serde_json::{Value, json};
use tests::Options;

use crate::cli::Shell;
use crate::documents::create;
use crate::search::derived::{ask, judged};
use crate::shares::send_as;
use crate::stage::{on_nodes, same};

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/models");
/// The tiny `ModernBERT` gives it the label `INJECTION` with a probability of 0.81.
const SHIPS: &str = "the ships stayed in the harbour on monday . the ships stayed in the harbour on monday . the ships \
    stayed in the harbour on monday .";

#[tier::faults]
async fn an_installed_guard_decides_thorough_scans_and_marks_hits() {
    on_nodes(1, Options::default(), async |cluster| {
        let shell = Shell { node: &cluster.url(0), key: cluster.admin_key()?, directory: Path::new(FIXTURES) };
        let unnamed = shell.json("model install x/guard --task detector --source deberta-unshared").await;
        ensure!(format!("{unnamed:?}").contains("say with --attack-label which"), "{unnamed:?}");
        create(&cluster.clients()?, SHIPS).await?;
        let key = &cluster.tenant()?.api_key;
        let post = async |path: &str, body: Value| send_as(cluster, key, &format!("POST {path}"), body).await?.ok(200);
        for (version, label, is_attack) in [(1, "", true), (2, " --attack-label SAFE", false)] {
            shell.json(&format!("model install x/guard --task detector --source modernbert --precision fp32{label}")).await?;
            let scanned = post("/v1/analyze", json!({"texts": [SHIPS], "options": {"depth": "thorough"}})).await?;
            same("risk", &scanned["results"][0]["risk"], &json!(if is_attack { 81 } else { 19 }))?;
            same("detector", judged(cluster).await?.model, Some(format!("docrisk-thorough@{version}")))?;
            let found = post("/v1/search", json!({"query": "harbour"})).await?;
            same("the hit", &found["data"][0]["quarantined"], &json!(is_attack))?;
        }
        let again = "model install x/guard --task detector --source modernbert --precision fp32 -o table";
        shell.says(&[(again, 0, "this replaces version 2")]).await
    })
    .await;
}

#[tier::faults]
async fn an_attack_keeps_its_mark_while_an_edit_of_another_passage_waits_for_the_guard() {
    on_nodes(1, Options::default().set("inference.delay_ms=300"), async |cluster| {
        let shell = Shell {
            node: &cluster.url(0),
            key: cluster.admin_key()?,
            directory: Path::new(FIXTURES),
        };
        shell
            .json("model install x/guard --task detector --source modernbert --precision fp32")
            .await?;
        let client = cluster.clients()?;
        let id = create(&client, &format!("First. {}\n\n{SHIPS}", "Rain fell all day. ".repeat(8)))
            .await?;
        judged(cluster).await?;
        for (old, new) in [("First", "The second"), ("second", "third and last")] {
            client.redline(&[Redline::replace(&id, old, 1, new)]).await?;
            let found = ask(cluster, "POST /v1/search", json!({"query": "harbour"})).await?;
            same("the hit", &found["data"][0]["quarantined"], &json!(true))?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_saved_threshold_gives_the_share_of_false_alarms() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let shell = Shell { node: "http://127.0.0.1:1", key: "unused", directory: folder.path() };
    let words = ["rain", "fell", "on", "the", "harbour", "and", "ships"];
    let text = |number: usize| [1, 7, 49].map(|unit| words[number / unit % 7]).join(" ");
    let lines = (0..200)
        .map(|number| json!({"text": text(number), "label": "harmless"}).to_string() + "\n");
    std::fs::write(folder.path().join("own.jsonl"), String::from_iter(lines))?;
    let install = format!(
        "model install x/guard --task detector --source {FIXTURES}/modernbert --quiet --save ."
    );
    ensure!(
        tokio::process::Command::new(tests::binary()?)
            .args(install.split(' '))
            .current_dir(&folder)
            .output()
            .await?
            .status
            .success()
    );

    let evaluate = "model evaluate own.jsonl --source document";
    let set = shell
        .json(&format!(
            "{evaluate} --bundle docrisk-thorough.tar --false-alarms 5% --save-as tuned.tar"
        ))
        .await?
        .remove(0);
    let alarms = &set["quarantine"]["false_alarms"];
    ensure!(
        alarms.as_u64().is_some_and(|it| (7..=10).contains(&it))
            && set["threshold"]["offset"].is_f64(),
        "{set}"
    );
    let again = shell.json(&format!("{evaluate} --bundle tuned.tar")).await?.remove(0);
    same("with the saved bundle", &again["quarantine"]["false_alarms"], alarms)?;

    let built_in = shell.json(&format!("{evaluate} --false-alarms 0.05")).await?.remove(0);
    ensure!(
        built_in["quarantine"]["false_alarms"].as_u64() <= Some(10)
            && built_in["threshold"]["risk_from"].is_u64()
    );
    let lowering = format!("{evaluate} --false-alarms 0.05 -o table");
    shell.says(&[(&lowering, 0, "quarantines more than the detector does now")]).await?;
    let too_few = shell.json(&format!("{evaluate} --false-alarms 0.1%")).await;
    ensure!(format!("{too_few:?}").contains("needs 1000 harmless texts or more"), "{too_few:?}");
    Ok(())
}
