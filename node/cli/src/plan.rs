//! `skep plan`: the plans of the cluster, for operators.

use std::path::PathBuf;

use client::billing::Pricing;
use client::plans::{Limits, Plan, PlanDetails};
use client::{Client, ClientError};
use protocol::models::BUILT_IN;
use protocol::plans::{LIMITS, Limit};
use serde_json::{Map, Value};

use crate::failure::{Exit, Failure};
use crate::money::Currency;
use crate::output::Output;
use crate::terms::{LimitFlags, LimitValue, shown, word, words};
use crate::{Context, input};

/// Largest file with a plan; a plan with all its features is far smaller.
const FILE_BYTES_MAX: u64 = 1 << 20;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// All plans
    List,
    /// One plan
    Get {
        /// The plan's name
        name: String,
    },
    /// Create a plan, or change it for all its tenants
    Set(Box<Set>),
}

#[derive(Debug, clap::Args)]
pub struct Set {
    /// The plan's name
    name: String,
    /// The whole plan as JSON, `-` for stdin; limits that it does not name are lifted, and flags override it. If
    /// it has a `version`, as `plan get -o json` prints it, only that version is changed
    #[arg(long, env = "SKEP_FILE", value_name = "FILE")]
    file: Option<PathBuf>,
    /// Price of one document; 10000 are a cent
    #[arg(long, env = "SKEP_UNIT_PRICE_MICROS", value_name = "N")]
    unit_price_micros: Option<u64>,
    /// Price of a document with a cached result, at most the other price
    #[arg(long, env = "SKEP_CACHED_PRICE_MICROS", value_name = "N")]
    cached_price_micros: Option<u64>,
    /// The fee for a month in cents. Prices of meters and priorities are set with --file
    #[arg(long, env = "SKEP_BASE_MINOR", value_name = "N")]
    base_minor: Option<u64>,
    /// Features, separated by commas; `none` for none
    #[arg(long, env = "SKEP_FEATURES", value_name = "FEATURE", value_delimiter = ',')]
    features: Option<Vec<String>>,
    /// Features that are closed, separated by commas: jobs, documents, answers, extract, analyses, webhooks,
    /// pipelines; or `none`
    #[arg(long, env = "SKEP_DISABLED_FEATURES", value_name = "FEATURE", value_delimiter = ',')]
    disabled_features: Option<Vec<String>>,
    /// Length of the trial in days, after which a tenant is refused; or `unlimited`
    #[arg(long, env = "SKEP_TRIAL_DAYS", value_name = "N")]
    trial_days: Option<LimitValue>,
    /// Models that jobs may name beside the built-in one, separated by commas; `none` or `all`
    #[arg(long, env = "SKEP_MODELS", value_name = "NAME", value_delimiter = ',')]
    models: Option<Vec<String>>,
    /// Model of jobs that name none; `none` for the built-in one
    #[arg(long, env = "SKEP_DEFAULT_MODEL", value_name = "NAME")]
    default_model: Option<String>,
    #[command(flatten)]
    terms: LimitFlags,
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    match command {
        Command::List => print_all(&client.plans().await?.body.data, &client, context.output).await,
        Command::Get { name } => {
            print(&client.plan_details(&name).await?.body, &client, context.output).await
        }
        Command::Set(set) => {
            let Set { name, file, .. } = &*set;
            let name = name.clone();
            let base = match file {
                Some(path) => {
                    let text = input::text(path, FILE_BYTES_MAX, context.output);
                    let unusable = |error| Failure::failed(format!("{}: {error}", path.display()));
                    from_file(&name, &text.map_err(unusable)?)?
                }
                None => in_force(&client, &name).await?,
            };
            let base = base.with(set.given());
            if base.terms.is_empty() {
                // Otherwise a forgotten flag would make a plan without any limit.
                return Err(Failure::new(Exit::Usage, "no change of the plan is given")
                    .with_hint("set fields with flags, or give the whole plan with --file"));
            }
            let terms = Value::Object(base.terms);
            let idempotency = client::new_idempotency_key();
            client.put_plan(&name, &terms, base.if_version, &idempotency).await?;
            print(&client.plan_details(&name).await?.body, &client, context.output).await
        }
    }
}

/// The new content of a plan, and the version that it replaces.
#[derive(Debug, Default, PartialEq)]
struct Base {
    terms: Map<String, Value>,
    if_version: Option<u64>,
}

impl Base {
    /// Reads a plan as the API shows it. Its name is in the path, and the cluster sets its version.
    fn of(mut shown: Map<String, Value>) -> Base {
        shown.remove("name");
        let if_version = shown.remove("version").and_then(|version| version.as_u64());
        Base { terms: shown, if_version }
    }

    fn with(mut self, fields: Map<String, Value>) -> Base {
        self.terms.extend(fields);
        self
    }
}

impl Set {
    /// The fields of the API for the given flags.
    fn given(self) -> Map<String, Value> {
        let others = [
            ("unit_price_micros", self.unit_price_micros.map(Value::from)),
            ("cached_price_micros", self.cached_price_micros.map(Value::from)),
            ("base_minor", self.base_minor.map(Value::from)),
            ("features", self.features.map(|features| words(&features))),
            ("disabled_features", self.disabled_features.map(|features| words(&features))),
            ("trial_days", self.trial_days.map(Value::from)),
            ("models", self.models.map(|models| named(&models))),
            ("default_model", self.default_model.map(word)),
        ];
        let others = others.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)));
        self.terms.given().into_iter().chain(others).collect()
    }
}

/// Models by name; `all` alone allows every model, future ones included.
fn named(models: &[String]) -> Value {
    if models == ["all"] { Value::Null } else { words(models) }
}

/// The current plan, which the flags change. If there is none, it must not be created in the meantime.
async fn in_force(client: &Client, name: &str) -> Result<Base, Failure> {
    match client.plan_details(name).await {
        Ok(plan) => match serde_json::to_value(plan.body) {
            Ok(Value::Object(shown)) => Ok(Base::of(shown)),
            Ok(_) | Err(_) => Err(Failure::failed(format!("plan {name} cannot be changed"))),
        },
        Err(ClientError::Problem(problem)) if problem.status == 404 => {
            Ok(Base { terms: Map::new(), if_version: Some(0) })
        }
        Err(error) => Err(error.into()),
    }
}

fn from_file(name: &str, text: &str) -> Result<Base, Failure> {
    let shown: Map<String, Value> = serde_json::from_str(text).map_err(|error| {
        Failure::new(Exit::Usage, format!("the plan is not a JSON object: {error}"))
    })?;
    if let Some(other) = shown.get("name").filter(|other| *other != name) {
        return Err(Failure::new(Exit::Usage, format!("the file is of plan {other}, not {name}")));
    }
    Ok(Base::of(shown))
}

async fn print_all(plans: &[Plan], client: &Client, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(plans.iter().try_for_each(|plan| output.json(plan))?);
    }
    let currency = Currency::of_cluster(client).await?;
    let rows = plans.iter().map(|plan| {
        let Limits { rate, key_rate, per_month, .. } = plan.limits;
        let price = currency.price(plan.unit_price_micros);
        let days = plan.trial_days.map(|days| days.to_string()).unwrap_or_default();
        let limits = [rate, key_rate, per_month].map(shown);
        let [rate, key_rate, per_month] = limits;
        let version = plan.version.to_string();
        vec![plan.name.clone(), version, rate, key_rate, per_month, price, days]
    });
    let header = ["PLAN", "VERSION", "RATE", "KEY RATE", "PER MONTH", "UNIT PRICE", "TRIAL DAYS"];
    Ok(output.table(&header, rows.collect())?)
}

async fn print(plan: &PlanDetails, client: &Client, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(output.json(plan)?);
    }
    Ok(output.table(&["FIELD", "VALUE"], fields(plan, &Currency::of_cluster(client).await?))?)
}

fn fields(details: &PlanDetails, currency: &Currency) -> Vec<Vec<String>> {
    let plan = &details.plan;
    let listed = |words: &[String]| {
        if words.is_empty() { "none".to_owned() } else { words.join(",") }
    };
    let values = serde_json::json!(details);
    let limit = |limit: &Limit| match (limit.name, values[limit.name].as_u64().or(limit.default)) {
        ("budget", cents) => ("budget (cents)", shown(cents)),
        ("weight", None) => ("weight", "as shipped".to_owned()),
        (name, value) => (name, shown(value)),
    };
    let first = [("name", plan.name.clone()), ("version", plan.version.to_string())];
    let last = [
        ("shadow", listed(&plan.limits.shadow)),
        ("unit price", currency.price(plan.unit_price_micros)),
        ("cached price", currency.price(plan.cached_price_micros)),
        ("features", listed(&plan.features)),
        ("disabled_features", listed(&details.disabled_features)),
        ("trial_days", shown(plan.trial_days.map(u64::from))),
        ("models", plan.models.as_deref().map_or_else(|| "all".to_owned(), listed)),
        ("default_model", plan.default_model.clone().unwrap_or_else(|| BUILT_IN.to_owned())),
    ];
    let rows = first.into_iter().chain(LIMITS.iter().map(limit)).chain(last);
    let rows = rows.map(|(name, value)| vec![name.to_owned(), value]);
    rows.chain(prices(&details.pricing, currency)).collect()
}

/// One row for each price that a plan has besides its unit price.
pub(crate) fn prices(pricing: &Pricing, currency: &Currency) -> Vec<Vec<String>> {
    let base =
        pricing.base_minor.map(|cents| vec!["base fee".to_owned(), currency.price(cents * 10_000)]);
    let percent = |(name, percent)| vec![format!("priority {name}"), format!("{percent} %")];
    let meters = pricing.prices.iter().map(|(meter, price)| {
        let tiers = price.tiers.iter().map(|tier| {
            let end = tier.up_to.map(|last| format!(" up to {last}")).unwrap_or_default();
            format!(", {}{end}", currency.price(tier.unit_micros))
        });
        let tiers: String = tiers.collect();
        vec![
            meter.clone(),
            format!("{} included{tiers}, limit {}", price.included, shown(price.limit)),
        ]
    });
    base.into_iter().chain(pricing.priority_percent.iter().map(percent)).chain(meters).collect()
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use serde_json::json;

    use super::*;

    #[derive(Parser)]
    struct Flags {
        #[command(flatten)]
        set: Set,
    }

    fn given(flags: &[&str]) -> Map<String, Value> {
        let flags = [&["skep", "gold"], flags].concat();
        Flags::try_parse_from(flags).unwrap().set.given()
    }

    #[test]
    fn the_output_of_get_can_be_set_again_over_the_same_version_only() {
        let plan = Plan {
            name: "gold".to_owned(),
            limits: Limits { rate: Some(9), ..Limits::default() },
            unit_price_micros: 5,
            cached_price_micros: 1,
            features: vec!["api_access".to_owned()],
            trial_days: None,
            models: None,
            default_model: None,
            version: 4,
        };
        let base = from_file("gold", &serde_json::to_string(&plan).unwrap()).unwrap();
        assert_eq!(base.if_version, Some(4));
        assert!(!base.terms.contains_key("name") && !base.terms.contains_key("version"));
        assert_eq!(base.terms["rate"], 9);
        assert_eq!(base.terms["per_day"], Value::Null);
        let changed = base.with(given(&["--per-day", "8", "--rate", "unlimited"]));
        assert_eq!((&changed.terms["per_day"], &changed.terms["rate"]), (&json!(8), &Value::Null));
        assert_eq!(changed.terms["features"], json!(["api_access"]));
    }

    #[test]
    fn a_file_of_another_plan_or_of_none_is_refused() {
        let other = from_file("gold", r#"{"name": "silver", "rate": 1}"#).unwrap_err();
        assert_eq!(other.message, "the file is of plan \"silver\", not gold");
        assert_eq!(other.exit, Exit::Usage);
        assert!(from_file("gold", "[]").is_err() && from_file("gold", "").is_err());
        // An unknown field is kept, so that the API refuses it by its name.
        let odd = from_file("gold", r#"{"raet": 1}"#).unwrap();
        assert_eq!(odd, Base { terms: given_one("raet", 1), if_version: None });
    }

    fn given_one(name: &str, value: u64) -> Map<String, Value> {
        [(name.to_owned(), value.into())].into_iter().collect()
    }

    #[test]
    fn flags_beside_the_limits_are_fields_too() {
        let given = given(&[
            "--unit-price-micros",
            "2000",
            "--features",
            "api_access,custom_models",
            "--trial-days",
            "unlimited",
        ]);
        let wanted = json!({
            "unit_price_micros": 2000,
            "features": ["api_access", "custom_models"],
            "trial_days": null,
        });
        assert_eq!(Value::Object(given), wanted);
    }

    #[test]
    fn models_are_some_none_or_all() {
        for (flags, wanted) in [
            (["--models", "mood,topic"], json!({"models": ["mood", "topic"]})),
            (["--models", "none"], json!({"models": []})),
            (["--models", "all"], json!({"models": null})),
            (["--default-model", "mood"], json!({"default_model": "mood"})),
            (["--default-model", "none"], json!({"default_model": null})),
        ] {
            assert_eq!(Value::Object(given(&flags)), wanted);
        }
    }
}
