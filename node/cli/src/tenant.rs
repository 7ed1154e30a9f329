//! `skep tenant`: the tenants of the cluster, for operators.

use client::tenants::{
    ListedTenant, NewTenant, NewTenantDetails, Overrides, SetPlan, Tenant, TenantDetails,
    TenantFilter, unlimited,
};
use client::{Call, Client};
use serde_json::{Map, Value};

use crate::Context;
use crate::failure::{Exit, Failure};
use crate::money::Currency;
use crate::output::Output;
use crate::terms::{LimitFlags, word, words};

mod archive;
mod config;
mod flag;
pub mod portability;

const PAGE: u32 = 1_000;
const HEADER: [&str; 5] = ["TENANT", "NAME", "PLAN", "STATUS", "CREATED"];
/// Optional columns of the list of tenants: name, title, and the function that reads the value.
const FIGURES: [(&str, &str, Figure); 2] = [
    ("usage", "DOCUMENTS", |one| one.usage.as_ref().map(|usage| usage.documents_scanned)),
    ("queue", "WAITING", |one| one.queue.map(|queue| queue.documents_waiting)),
];

/// Reads the number for an optional column of the tenant list.
type Figure = fn(&ListedTenant) -> Option<u64>;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Create a tenant and show its first key, once
    Create {
        /// A name for people; need not be unique
        name: String,
        /// One of `skep plan list` [default: trial]
        #[arg(long, env = "SKEP_PLAN")]
        plan: Option<String>,
        /// Lift every limit of the plan
        #[arg(long, env = "SKEP_UNLIMITED")]
        unlimited: bool,
        /// A host name that no other tenant has; it leads to the single sign-on
        #[arg(long, env = "SKEP_DOMAIN")]
        domain: Option<String>,
        /// Addresses or ranges from which its keys and sessions work, separated by commas [default: all]
        #[arg(long, env = "SKEP_TENANT_IP_ALLOW", value_name = "RANGE", value_delimiter = ',')]
        ip_allow: Vec<String>,
        /// One of `skep cluster regions`; it cannot be changed later
        #[arg(long, env = "SKEP_REGION")]
        region: Option<String>,
    },
    /// List tenants, by default all and the oldest first
    List(List),
    /// One tenant
    Get {
        /// The tenant's id
        id: String,
    },
    /// Change a tenant; fields without a flag stay as they are
    Update(Update),
    /// Suspend a tenant: its keys do no more work on any node
    Suspend {
        /// The tenant's id
        id: String,
    },
    /// Resume a suspended tenant
    Resume {
        /// The tenant's id
        id: String,
    },
    /// Change the plan of a tenant
    Plan(Box<Plan>),
    /// Read, replace and restore the configuration of a tenant
    #[command(subcommand)]
    Config(config::Command),
    /// Manage the flags of a tenant
    #[command(subcommand)]
    Flag(flag::Command),
    /// Write the data of the key's tenant, or of one user, to a tar file; needs no operator
    Export(portability::Export),
    /// Read an export into the empty tenant that --tenant names; repeat it after an interruption
    Import(portability::Import),
    /// Delete a tenant with its keys and jobs, permanently
    Delete {
        /// The tenant's id
        id: String,
    },
}

#[derive(Debug, clap::Args)]
pub struct List {
    /// Text in the name, the domain or the id
    #[arg(long, env = "SKEP_QUERY", value_name = "TEXT")]
    query: Option<String>,
    /// trial, active, suspended or expired
    #[arg(long, env = "SKEP_STATUS", value_name = "STATUS")]
    status: Option<String>,
    /// Only tenants on this plan
    #[arg(long, env = "SKEP_PLAN")]
    plan: Option<String>,
    /// `created_at`, name, plan, status, documents (of this month) or queue
    #[arg(long, env = "SKEP_SORT", value_name = "FIELD")]
    sort: Option<String>,
    /// asc or desc
    #[arg(long, env = "SKEP_ORDER")]
    order: Option<String>,
    /// Show usage of this month, queue, or both with a comma between
    #[arg(long, env = "SKEP_INCLUDE", value_name = "WHAT", value_delimiter = ',')]
    include: Vec<String>,
}

/// Fields of a tenant to change.
#[derive(Debug, clap::Args)]
pub struct Update {
    /// The tenant's id
    id: String,
    /// A name for people; need not be unique
    #[arg(long, env = "SKEP_NAME")]
    name: Option<String>,
    /// A host name that no other tenant has, or `none`
    #[arg(long, env = "SKEP_DOMAIN")]
    domain: Option<String>,
    /// Time zone in which its days and months begin, such as Europe/Berlin, or `none` for UTC
    #[arg(long, env = "SKEP_TIME_ZONE", value_name = "ZONE")]
    time_zone: Option<String>,
    /// Its region, or `none`
    #[arg(long, env = "SKEP_REGION")]
    region: Option<String>,
    /// Model of its jobs that name none; `none` for that of the plan
    #[arg(long, env = "SKEP_TENANT_MODEL", value_name = "NAME")]
    model: Option<String>,
    /// Addresses or ranges from which its keys and sessions work, separated by commas; `none` allows all
    #[arg(long, env = "SKEP_TENANT_IP_ALLOW", value_name = "RANGE", value_delimiter = ',')]
    ip_allow: Option<Vec<String>>,
}

impl Update {
    /// The fields of the API for the given flags.
    fn given(self) -> Map<String, Value> {
        let fields = [
            ("name", self.name.map(Value::from)),
            ("domain", self.domain.map(word)),
            ("time_zone", self.time_zone.map(word)),
            ("region", self.region.map(word)),
            ("model", self.model.map(word)),
            ("ip_allow", self.ip_allow.map(|ranges| words(&ranges))),
        ];
        let given = fields.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)));
        given.collect()
    }
}

/// Flags override limits of the plan for this tenant and replace all its earlier overrides; without flags it keeps
/// them.
#[derive(Debug, clap::Args)]
pub struct Plan {
    /// The tenant's id
    id: String,
    /// One of `skep plan list`
    plan: String,
    /// Remove all overrides, so that only the plan counts
    #[arg(long, env = "SKEP_NO_OVERRIDES")]
    no_overrides: bool,
    #[command(flatten)]
    terms: LimitFlags,
}

impl Plan {
    /// The new overrides, or `None` to keep the current ones.
    fn overrides(terms: LimitFlags, no_overrides: bool) -> Option<Value> {
        let given: Map<String, Value> = terms.given();
        (no_overrides || !given.is_empty()).then_some(Value::Object(given))
    }
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    if let Command::Export(args) = command {
        return portability::export(args, context).await;
    }
    let context = &context.for_operator();
    let client = context.client()?;
    match command {
        Command::Export(_) => unreachable!("it has run with the key of the tenant"),
        Command::Import(args) => portability::import(args, context).await,
        Command::Create { name, plan, unlimited, domain, ip_allow, region } => {
            let overrides =
                if unlimited { Some(lifted(&client, plan.as_deref()).await) } else { None };
            let mut new = NewTenantDetails::default();
            new.tenant = NewTenant { name, plan, overrides };
            new.domain = domain;
            new.ip_allow = ip_allow;
            new.region = region;
            let idempotency = client::new_idempotency_key();
            let created = client.create_tenant_with_details(&new, &idempotency).await?.body;
            print_new(&created, context.output)
        }
        Command::List(args) => list(args, &client, context.output).await,
        Command::Get { id } => {
            print_details(&client.tenant_details(&id).await?.body, context.output)
        }
        Command::Update(update) => {
            let id = update.id.clone();
            let changes = update.given();
            if changes.is_empty() {
                return Err(Failure::new(Exit::Usage, "no change of the tenant is given")
                    .with_hint("set fields with flags, such as --name"));
            }
            let call = Call::patch("/v1/tenants").segment(id).json(&changes)?;
            print_details(&client.json(call).await?.body, context.output)
        }
        Command::Suspend { id } => {
            let tenant = client.suspend_tenant(&id, &client::new_idempotency_key()).await?.body;
            print(&[tenant], context.output)
        }
        Command::Resume { id } => {
            let tenant = client.resume_tenant(&id, &client::new_idempotency_key()).await?.body;
            print(&[tenant], context.output)
        }
        Command::Plan(args) => {
            let Plan { id, plan, no_overrides, terms } = *args;
            let plan = SetPlan { plan, overrides: Plan::overrides(terms, no_overrides) };
            let tenant =
                client.put_tenant_plan(&id, &plan, &client::new_idempotency_key()).await?.body;
            print(&[tenant], context.output)
        }
        Command::Config(command) => config::run(command, &client, context.output).await,
        Command::Flag(command) => flag::run(command, &client, context.output).await,
        Command::Delete { id } => delete(&id, &client, context.output).await,
    }
}

async fn delete(id: &str, client: &Client, output: Output) -> Result<(), Failure> {
    let balance = client.delete_tenant_with_balance(id).await?.body;
    output.note(&format!("tenant {id} is gone on every node"));
    if balance.open_minor.or(balance.prepaid_minor).is_none() {
        return Ok(());
    }
    // The tenant is deleted, so the command must not fail any more.
    let currency = Currency::of_cluster(client).await.ok();
    let named = |minor: u64| {
        currency.as_ref().map_or_else(|| format!("{minor} cents"), |it| it.named(minor))
    };
    if let Some(open) = balance.open_minor.map(named) {
        output.note(&format!("it still owes {open}: skep books invoices --customer {id}"));
    }
    if let Some(prepaid) = balance.prepaid_minor.map(named) {
        output.note(&format!("it has a balance of {prepaid}: skep books payments --customer {id}"));
    }
    Ok(())
}

/// Overrides that lift every limit of a plan.
async fn lifted(client: &Client, plan: Option<&str>) -> Overrides {
    let mut overrides = unlimited();
    // Nodes of earlier releases refuse the limits of users, so these are left out for a plan that has none.
    let plan = client.plan_details(plan.unwrap_or("trial")).await;
    if !plan.is_ok_and(|plan| plan.body.user_rate.or(plan.body.user_burst).is_none()) {
        overrides.extend(["user_rate", "user_burst"].map(|name| (name.to_owned(), None)));
    }
    overrides
}

async fn list(args: List, client: &Client, output: Output) -> Result<(), Failure> {
    let List { query, status, plan, sort, order, include } = args;
    let filter = TenantFilter { query, status, plan, sort, order, include };
    let mut tenants = Vec::new();
    let mut cursor = None;
    loop {
        let page = client.find_tenants(&filter, Some(PAGE), cursor.as_deref()).await?.body;
        tenants.extend(page.data);
        cursor = page.next_cursor;
        if cursor.is_none() {
            return print_listed(&tenants, &filter.include, output);
        }
    }
}

fn print_listed(
    tenants: &[ListedTenant],
    include: &[String],
    output: Output,
) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(tenants.iter().try_for_each(|tenant| output.json(tenant))?);
    }
    let figures = FIGURES.iter().filter(|(name, ..)| include.iter().any(|one| one == name));
    let header: Vec<_> =
        HEADER.into_iter().chain(figures.clone().map(|(_, title, _)| *title)).collect();
    let rows = tenants.iter().map(|listed| {
        let shown = |read: Figure| read(listed).map_or_else(String::new, |it| it.to_string());
        let figures = figures.clone().map(|(.., read)| shown(*read));
        row(&listed.tenant).into_iter().chain(figures).collect()
    });
    Ok(output.list_table(&header, rows.collect())?)
}

fn row(tenant: &Tenant) -> Vec<String> {
    let created = tenant.created_at.clone().unwrap_or_default();
    let Tenant { id, name, plan, status, .. } = tenant;
    vec![id.clone(), name.clone(), plan.clone(), status.clone(), created]
}

fn print_details(details: &TenantDetails, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(output.json(details)?);
    }
    output.table(&HEADER, vec![row(&details.tenant)])?;
    if let Some((region, shard)) = details.tenant.region.as_ref().zip(details.shard) {
        output.note(&format!("its region is {region}, and its shard {shard}"));
    }
    if !details.ip_allow.is_empty() {
        output.note(&format!("its keys and sessions work from {}", details.ip_allow.join(", ")));
    }
    Ok(())
}

fn print_new(details: &TenantDetails, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(output.json(details)?);
    }
    let tenant = &details.tenant;
    let key = tenant.api_key.as_deref().unwrap_or("-");
    let rows = vec![vec![tenant.id.clone(), tenant.plan.clone(), key.to_owned()]];
    output.table(&["TENANT", "PLAN", "API KEY (shown once)"], rows)?;
    Ok(())
}

fn print(tenants: &[Tenant], output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(tenants.iter().try_for_each(|tenant| output.json(tenant))?);
    }
    Ok(output.list_table(&HEADER, tenants.iter().map(row).collect())?)
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use serde_json::json;

    use super::*;

    #[derive(Parser)]
    struct Flags {
        #[command(flatten)]
        plan: Plan,
    }

    fn overrides(flags: &[&str]) -> Option<Value> {
        let flags = [&["skep", "tnt_1", "gold"], flags].concat();
        let Plan { terms, no_overrides, .. } = Flags::try_parse_from(flags).unwrap().plan;
        Plan::overrides(terms, no_overrides)
    }

    #[test]
    fn overrides_are_kept_replaced_or_dropped() {
        assert_eq!(overrides(&[]), None);
        assert_eq!(overrides(&["--no-overrides"]), Some(json!({})));
        let some = overrides(&["--rate", "5", "--per-day", "unlimited", "--shadow", "rate"]);
        assert_eq!(some, Some(json!({"rate": 5, "per_day": null, "shadow": ["rate"]})));
    }

    #[derive(Parser)]
    struct Changes {
        #[command(flatten)]
        update: Update,
    }

    #[test]
    fn an_update_sets_takes_away_or_says_nothing() {
        let given = |flags: &[&str]| {
            let flags = [&["skep", "tnt_1"], flags].concat();
            Value::Object(Changes::try_parse_from(flags).unwrap().update.given())
        };
        assert_eq!(given(&[]), json!({}));
        let some = given(&["--name", "none", "--domain", "none", "--model", "mood"]);
        assert_eq!(some, json!({"name": "none", "domain": null, "model": "mood"}));
        assert_eq!(given(&["--ip-allow", "none"]), json!({"ip_allow": []}));
    }
}
