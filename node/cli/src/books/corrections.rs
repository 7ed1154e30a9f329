//! `skep books void`, `credit`, `paid` and `refund`: each adds an entry to the books.

use client::books::{Correction, CorrectionKind};
use client::{Client, new_idempotency_key};

use crate::account;
use crate::failure::Failure;
use crate::output::Output;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Void an invoice. The customer keeps the money that it has paid as a balance
    Void {
        #[command(flatten)]
        entry: Entry,
        /// The id or the number of the invoice
        invoice: String,
    },
    /// Lower an open invoice
    Credit {
        #[command(flatten)]
        entry: Entry,
        /// The id or the number of the invoice
        invoice: String,
        /// The amount [default: all that is due]
        #[arg(long, env = "SKEP_CENTS", value_name = "N")]
        cents: Option<u64>,
    },
    /// Book money that has come without the provider, such as a bank transfer
    Paid {
        #[command(flatten)]
        entry: Entry,
        /// The id or the number of the invoice [default: the oldest open ones]
        #[arg(required_unless_present = "cents")]
        invoice: Option<String>,
        /// The amount [default: all that is due for the invoice]
        #[arg(long, env = "SKEP_CENTS", value_name = "N")]
        cents: Option<u64>,
    },
    /// Refund a payment. skep sends the money only if it came through Stripe
    Refund {
        #[command(flatten)]
        entry: Entry,
        /// The payment
        payment: String,
        /// The amount [default: all that is left]
        #[arg(long, env = "SKEP_CENTS", value_name = "N")]
        cents: Option<u64>,
    },
}

#[derive(Debug, clap::Args)]
pub struct Entry {
    /// The tenant
    id: String,
    /// The reason, which the customer sees
    #[arg(long, env = "SKEP_CORRECTION_REASON", value_name = "TEXT")]
    reason: String,
}

pub(super) async fn run(command: Command, client: &Client, output: Output) -> Result<(), Failure> {
    let (entry, kind, amount_minor) = match command {
        Command::Void { entry, invoice } => (entry, CorrectionKind::Void { invoice }, None),
        Command::Credit { entry, invoice, cents } => {
            (entry, CorrectionKind::Credit { invoice }, cents)
        }
        Command::Paid { entry, invoice, cents } => {
            (entry, CorrectionKind::Payment { invoice }, cents)
        }
        Command::Refund { entry, payment, cents } => {
            (entry, CorrectionKind::Refund { payment }, cents)
        }
    };
    let correction = Correction { kind, amount_minor, reason: entry.reason };
    let corrected = client.correct_books(&entry.id, &correction, &new_idempotency_key()).await?;
    account::print(&corrected.body, output)
}
