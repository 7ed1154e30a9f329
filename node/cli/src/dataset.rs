//! `skep dataset`: the catalogue of a tenant's data sets.

use client::datasets::{Dataset, DatasetFields};

use crate::Context;
use crate::failure::Failure;
use crate::output::Output;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Create a data set, or replace all its fields
    Put {
        /// The name of the data set
        name: String,
        /// One of draft, approved, rejected [default: draft]
        #[arg(long, env = "SKEP_DATASET_STATUS")]
        status: Option<String>,
        /// Description of the data set
        #[arg(long, env = "SKEP_DESCRIPTION", value_name = "TEXT")]
        description: Option<String>,
        /// The jobs that scanned it, separated by commas
        #[arg(long, env = "SKEP_DATASET_JOBS", value_name = "ID", value_delimiter = ',')]
        jobs: Vec<String>,
        /// When the entry is deleted, such as 2027-01-31T12:00:00Z [default: never]
        #[arg(long, env = "SKEP_EXPIRES_AT", value_name = "TIME")]
        expires_at: Option<String>,
    },
    /// One data set
    Get {
        /// The name of the data set
        name: String,
    },
    /// All data sets
    List {
        /// Only those with this status
        #[arg(long, env = "SKEP_DATASET_STATUS")]
        status: Option<String>,
    },
    /// Delete a data set; its jobs stay
    Delete {
        /// The name of the data set
        name: String,
    },
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let datasets = match command {
        Command::Put { name, status, description, jobs, expires_at } => {
            let description = description.unwrap_or_default();
            let fields = DatasetFields { status, description, jobs, expires_at };
            vec![client.put_dataset(&name, &fields, None).await?.body]
        }
        Command::Get { name } => vec![client.dataset(&name).await?.body],
        Command::List { status } => {
            client::all_pages(async |cursor| client.datasets(status.as_deref(), cursor).await)
                .await?
        }
        Command::Delete { name } => {
            client.delete_dataset(&name).await?;
            context.output.note("the data set is deleted");
            return Ok(());
        }
    };
    print(datasets, context.output)
}

fn print(datasets: Vec<Dataset>, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(datasets.iter().try_for_each(|dataset| output.json(dataset))?);
    }
    let rows = datasets.into_iter().map(|set| {
        vec![
            set.name,
            set.status,
            set.jobs.len().to_string(),
            set.versioned.updated_at,
            set.description,
        ]
    });
    Ok(output.list_table(&["NAME", "STATUS", "JOBS", "CHANGED", "DESCRIPTION"], rows.collect())?)
}
