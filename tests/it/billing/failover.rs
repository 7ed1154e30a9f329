//! Concurrent calls through all nodes while owners are killed. The tests calculate from the acknowledged calls alone.

use futures::{StreamExt as _, TryStreamExt as _, stream};
use tests::Options;

use super::site::PAGE;
use super::*;
use crate::stage::on_three_nodes;

const AT_ONCE: usize = 12;
const CENT: u64 = 10_000;

/// An API key and its id.
#[derive(Clone)]
struct Key(String, u64);

/// A request, and the units of a meter that it takes.
struct Call {
    request: Request,
    key: u64,
    meter: &'static str,
    units: u64,
}

/// The price of a meter: the included units, the length of the first tier, and the prices of both tiers.
#[derive(Clone, Copy)]
struct Price(&'static str, u64, u64, [u64; 2]);

/// In the order of the lines of an invoice. No price is a whole cent.
const PRICES: [Price; 7] = [
    Price("requests", 5, 20, [1_234, 777]),
    Price("documents", 7, 15, [9_999, 4_501]),
    Price("searches", 1, 3, [25_000, 15_003]),
    Price("answers", 0, 4, [70_001, 31_000]),
    Price("redlines", 2, 2, [5_000, 125_000]),
    Price("pages", 6, 1, [33_333, 1]),
    Price("analyses", 0, 6, [4_999, 8_765]),
];

/// A tenant with the test's own record of its month.
struct Customer {
    home: Account,
    keys: [Key; 2],
    lease: String,
    base_minor: u64,
    /// The factor of [`PRICES`] in its plan.
    factor: u64,
    /// The units of the periods that are closed.
    billed: Counts,
    /// The units of the running period, by meter and key.
    running: BTreeMap<(&'static str, u64), u64>,
}

impl Customer {
    async fn new(cluster: &Cluster, factor: u64, base_minor: u64) -> Result<Self> {
        let price = |Price(meter, included, up_to, [first, later])| {
            let tiers = json!([{"up_to": up_to, "unit_micros": first * factor}, {"unit_micros": later * factor}]);
            (meter, json!({"included": included, "tiers": tiers}))
        };
        let plan = json!({"base_minor": base_minor, "prices": BTreeMap::from(PRICES.map(price))});
        let home = tenant_on(cluster, &format!("tiers-{factor}"), plan).await?;
        let keys = [Key(home.key.clone(), 1), new_key(cluster, &home, json!({})).await?];
        let lease = store_lease(cluster, &home).await?;
        let running = [(("requests", 1), 1)].into();
        Ok(Self { home, keys, lease, base_minor, factor, billed: Counts::new(), running })
    }

    fn call(&self, number: u64) -> Result<Call> {
        let units = 1 + number % 5;
        let (path, body, meter, units) = match number % 8 {
            0 => ("scan", json!({"docs": documents(number, units)}), "documents", units),
            1 => ("search", json!({"query": "rent"}), "searches", 1),
            2 => ("answers", json!({"question": "When is the rent due?"}), "answers", 1),
            3 => ("documents/redline", redline(&self.lease, &format!("{number} ")), "redlines", 1),
            4 => ("extract", json!({"html": PAGE}), "pages", 1),
            5 => ("analyses", measurement(number), "analyses", 1),
            6 => ("jobs", scan_job(number, units), "documents", units),
            _ => ("anonymize", json!({"texts": ["one", "two"]}), "documents", 2),
        };
        Call::new(&self.keys[(number % 3 % 2) as usize], path, &body, meter, units)
    }

    fn acknowledge(&mut self, call: &Call) {
        *self.running.entry(("requests", call.key)).or_default() += 1;
        *self.running.entry((call.meter, call.key)).or_default() += call.units;
    }

    /// Closes the period, and compares the invoice with a calculation unit by unit.
    async fn check_invoice(&mut self, cluster: &Cluster) -> Result<Value> {
        jobs_end(cluster, &self.home).await?;
        let invoice = close(cluster, &self.home).await?;
        let mut wanted = Vec::new();
        if self.billed.is_empty() {
            let days = today()?.days_in_month() as u64;
            wanted.push(("base", 1, (2 * self.base_minor + days) / (2 * days)));
        }
        for Price(meter, included, up_to, [first, later]) in PRICES {
            let of_meter = self.running.iter().filter(|((name, _), _)| *name == meter);
            let by_key: Vec<_> = of_meter.map(|(&(_, key), &units)| (key, units)).collect();
            let quantity: u64 = by_key.iter().map(|(_, units)| units).sum();
            let billed = self.billed.entry(meter.to_owned()).or_default();
            let paid = (*billed + 1..=*billed + quantity).filter(|&unit| unit > included);
            let micros: u64 =
                paid.map(|unit| if unit - included <= up_to { first } else { later }).sum();
            let micros = micros * self.factor;
            *billed += quantity;
            let line =
                format!("/v1/invoices/{}/lines/{}/usage", text(&invoice, "id")?, wanted.len());
            same(meter, self.opened(cluster, &line).await?, (by_key, micros))?;
            wanted.push((meter, quantity, (micros + CENT / 2) / CENT));
        }
        self.running.clear();
        let total: u64 = wanted.iter().map(|(.., cents)| cents).sum();
        same("lines", lines(&invoice)?, wanted)?;
        same("total", &invoice["total"], &json!({"amount_minor": total, "currency": "USD"}))?;
        same("meters", &meters(cluster, &self.home).await?, &self.billed)?;
        Ok(invoice)
    }

    /// The units of a line by key, and their price.
    async fn opened(&self, cluster: &Cluster, line: &str) -> Result<(Vec<(u64, u64)>, u64)> {
        let rows = get(cluster, &self.home, line).await?["data"].take();
        let rows: Vec<api::billing::MeterDay> = serde_json::from_value(rows)?;
        let date = today()?.to_string();
        ensure!(rows.iter().all(|row| row.date == date), "not of {date}: {rows:?}");
        let by_key = rows.iter().map(|row| (row.key_id.unwrap_or(0).into(), row.quantity));
        Ok((by_key.collect(), rows.iter().map(|row| row.amount_micros).sum()))
    }
}

impl Call {
    fn new(key: &Key, path: &str, body: &Value, meter: &'static str, units: u64) -> Result<Self> {
        let request = request(&key.0, &format!("POST /v1/{path}"), body)?
            .header("Idempotency-Key", client::new_idempotency_key());
        Ok(Self { request, key: key.1, meter, units })
    }
}

fn scan_job(number: u64, count: u64) -> Value {
    json!({"type": "scan", "documents": documents(number, count)})
}

async fn new_key(cluster: &Cluster, home: &Account, overrides: Value) -> Result<Key> {
    let body = json!({"name": "second", "overrides": overrides});
    let key = call(cluster, 1, &home.key, "POST", "/v1/keys", Some(&body)).await?.ok(201)?;
    Ok(Key(text(&key, "api_key")?, key["key_id"].as_u64().context("no id")?))
}

/// Sends all calls, every second one through two nodes at once, and kills the owner of a tenant after a third of them.
async fn send_through_a_kill(
    cluster: &mut Cluster,
    of: &Account,
    calls: &[&Call],
) -> Result<Vec<Response>> {
    let owner = cluster.clients_of(&of.key)?.usage().await?.meta.owner;
    let dead = owner.and_then(|id| cluster.index_of(&id)).context("no owner")?;
    let nodes = &*cluster;
    let sent = stream::iter(calls.iter().enumerate()).map(async |(number, call)| {
        if number == calls.len() / 3 {
            nodes.kill(dead).await?;
        }
        let node = number / 2;
        if number % 2 == 0 {
            return settle(nodes, node, &call.request).await;
        }
        let [first, second] = [node, node + 1].map(|node| settle(nodes, node, &call.request));
        let (first, second) = tokio::try_join!(first, second)?;
        Ok(if first.status < 300 { first } else { second })
    });
    let responses = sent.buffered(AT_ONCE).try_collect().await?;
    cluster.restart(dead).await?;
    Ok(responses)
}

#[tier::faults]
async fn invoices_equal_a_second_calculation_after_kills_of_owners() {
    on_three_nodes(Options::default(), async |cluster| {
        let mut customers = Vec::new();
        for (factor, base_minor) in [(1, 2_900), (2, 9_999), (7, 49_900)] {
            customers.push(Customer::new(cluster, factor, base_minor).await?);
        }
        let mut closed = Vec::new();
        for period in 0..2 {
            let numbers = (period * 32..(period + 1) * 32).flat_map(|n| [(0, n), (1, n), (2, n)]);
            let calls = numbers.map(|(of, number)| Ok((of, customers[of].call(number)?)));
            let calls: Vec<(usize, Call)> = calls.collect::<Result<_>>()?;
            let all: Vec<_> = calls.iter().map(|(_, call)| call).collect();
            let home = &customers[period as usize].home;
            let responses = send_through_a_kill(cluster, home, &all).await?;
            for ((of, call), response) in calls.iter().zip(responses) {
                ensure!(response.status < 300, "{}: {}", call.meter, response.text());
                customers[*of].acknowledge(call);
            }
            for (of, customer) in customers.iter_mut().enumerate() {
                let invoice = customer.check_invoice(cluster).await;
                closed.push(invoice.with_context(|| format!("period {period} of tenant {of}"))?);
            }
        }
        let listed = get(cluster, &customers[0].home, "/v1/invoices").await?;
        same("the list", &listed["data"], &json!([closed[0], closed[3]]))?;
        searches::a_stop_loses_no_record_and_no_count(cluster).await.context("a stop")
    })
    .await;
}

/// The accepted calls by meter. Every other call must be refused by a limit or by a budget.
async fn accepted(cluster: &mut Cluster, home: &Account, calls: &[Call]) -> Result<Counts> {
    let all: Vec<_> = calls.iter().collect();
    let mut accepted = Counts::new();
    for (call, response) in calls.iter().zip(send_through_a_kill(cluster, home, &all).await?) {
        if response.status < 300 {
            *accepted.entry(call.meter.to_owned()).or_default() += call.units;
        } else if ["answers", "documents"].contains(&call.meter) {
            same("the policy", &response.problem(402, "plan_limit")?["policy"], &json!("budget"))?;
        } else {
            let problem = response.problem(429, "quota_exceeded")?;
            same("the policy", &problem["policy"], &json!(call.meter))?;
        }
    }
    jobs_end(cluster, home).await?;
    Ok(accepted)
}

#[tier::faults(default)]
async fn limits_and_budgets_are_used_to_the_last_unit_through_a_failover() {
    on_three_nodes(Options::default(), async |cluster| {
        let tiers = json!([{"up_to": 10, "unit_micros": 2 * CENT}, {"unit_micros": CENT}]);
        let prices = json!({"searches": {"included": 3, "limit": 13}, "analyses": {"limit": 14},
            "requests": {}, "answers": each(CENT), "documents": {"included": 5, "tiers": tiers}});
        let home = &tenant_on(cluster, "limits", json!({"budget": 50, "prices": prices})).await?;
        let first = &Key(home.key.clone(), 1);
        let second = &new_key(cluster, home, json!({"budget": 12})).await?;
        let mut calls = Vec::new();
        for number in 0..24 {
            calls.push(Call::new(first, "search", &json!({"query": "rent"}), "searches", 1)?);
            calls.push(Call::new(second, "answers", &json!({"question": "When?"}), "answers", 1)?);
            let document = json!({"id": "a", "content": measurement(number).to_string()});
            let (path, body) = match number % 2 {
                0 => ("analyses", measurement(number)),
                _ => ("jobs", json!({"type": "analyze", "documents": [document]})),
            };
            calls.push(Call::new(first, path, &body, "analyses", 1)?);
        }
        let mut wanted = counts(&[("searches", 13), ("answers", 12), ("analyses", 14)]);
        same("accepted", &accepted(cluster, home, &calls).await?, &wanted)?;

        let scans = (0..60).map(|number| match number % 3 {
            0 => Call::new(first, "jobs", &scan_job(number, 1), "documents", 1),
            _ => Call::new(first, "scan", &json!({"docs": documents(number, 1)}), "documents", 1),
        });
        // The answers have left 38 cents: 5 documents are included, 10 cost two cents, and 18 one.
        let scanned = accepted(cluster, home, &scans.collect::<Result<Vec<_>>>()?).await?;
        same("scanned", &scanned, &counts(&[("documents", 33)]))?;
        wanted.extend(scanned);
        wanted.insert("requests".to_owned(), wanted.values().sum());
        same("meters", meters(cluster, home).await?, wanted)?;
        same("the bill", &close(cluster, home).await?["total"]["amount_minor"], &json!(50))
    })
    .await;
}
