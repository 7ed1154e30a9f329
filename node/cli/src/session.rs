//! `skep login`, `skep logout`, `skep signup` and `skep session`. The tokens of a session are printed as JSON, which
//! `--key-file` reads.

use std::path::PathBuf;

use client::Call;
use client::people::SessionTokens;
use serde::Deserialize;

use crate::failure::{Exit, Failure};
use crate::password::{self, PasswordFile};
use crate::{Context, input};

#[derive(Debug, clap::Args)]
pub struct LoginArgs {
    /// The user's mail address
    email: String,
    #[command(flatten)]
    password: PasswordFile,
}

#[derive(Debug, clap::Args)]
pub struct SignupArgs {
    /// The name of the tenant
    name: String,
    /// The mail address of its first admin
    email: String,
    #[command(flatten)]
    password: PasswordFile,
}

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// The own sessions, or all for an admin or an API key
    List {
        /// Only those of the user with this name
        #[arg(long, env = "SKEP_USER", value_name = "NAME")]
        user: Option<String>,
    },
    /// Print the next tokens of a session; the old refresh token is then used up
    Refresh {
        /// A file with the output of `skep login`, or `-` for stdin
        file: PathBuf,
    },
    /// End a session
    Delete {
        /// The session's id
        id: String,
    },
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    match command {
        Command::List { user } => {
            let client = context.client()?;
            let user = user.as_deref();
            let all = client::all_pages(async |cursor| client.sessions(user, cursor).await).await?;
            let fields = ["id", "user", "method", "current", "address", "updated_at"];
            Ok(context.output.items(&all, &fields)?)
        }
        Command::Refresh { file } => {
            let old: SessionTokens = serde_json::from_str(&password::read(&file, context)?)
                .map_err(|_| input::failure(&file, "it is not the output of `skep login`"))?;
            let new = context.anonymous()?.refresh_session(&old.refresh_token).await?;
            Ok(context.output.json(&new.body)?)
        }
        Command::Delete { id } => {
            context.client()?.delete_session(&id).await?;
            context.output.note("the session has ended");
            Ok(())
        }
    }
}

pub async fn login(args: LoginArgs, context: &Context) -> Result<(), Failure> {
    let password = args.password.read(context)?;
    let tenant = context.global.tenant.as_deref();
    let tokens = context.anonymous()?.sign_in(&args.email, &password, tenant).await;
    let several = tokens.as_ref().err().and_then(|error| error.problem()?.body.get("tenants"));
    let hint = several.map(|tenants| format!("add --tenant with one of {tenants}"));
    match (tokens, hint) {
        (Err(error), Some(hint)) => Err(Failure::from(error).with_hint(hint)),
        (Err(error), None) if error.problem().is_some_and(|problem| problem.status == 401) => {
            Err(Failure::new(Exit::Authentication, "the address or the password is wrong"))
        }
        (tokens, _) => Ok(context.output.json(&tokens?.body)?),
    }
}

pub async fn logout(context: &Context) -> Result<(), Failure> {
    #[derive(Deserialize)]
    struct Caller {
        session: Option<String>,
    }
    let client = context.client()?;
    let Some(id) = client.json::<Caller>(Call::get("/v1/whoami")).await?.body.session else {
        return Err(Failure::new(Exit::Usage, "the key is not that of a session")
            .with_hint("give the output of `skep login` as --key-file"));
    };
    client.delete_session(&id).await?;
    context.output.note("the session has ended");
    Ok(())
}

pub async fn signup(args: SignupArgs, context: &Context) -> Result<(), Failure> {
    let password = args.password.read(context)?;
    let made = context.anonymous()?.sign_up(&args.name, &args.email, &password).await?;
    // A table would shorten the key, which is shown only once.
    Ok(context.output.json(&made.body)?)
}
