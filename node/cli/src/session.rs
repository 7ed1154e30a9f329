//! `skep login`, `skep logout`, `skep signup` and `skep session`. The tokens of a session are printed as JSON, which
//! `--key-file` reads.

use std::io::{self, IsTerminal as _, Write as _};
use std::path::PathBuf;

use client::people::SessionTokens;
use client::sign_in::Login;
use client::{Answer, Call, ClientError};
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
    /// The code of the authenticator app, or a recovery code [default: a terminal asks]
    #[arg(long, env = "SKEP_CODE", value_name = "CODE", hide_env_values = true)]
    code: Option<String>,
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
        /// Only those of the user with this name or address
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
            let user = match user {
                Some(text) => Some(crate::user::resolve(&client, &text).await?),
                None => None,
            };
            let user = user.as_deref();
            let all = client::all_pages(async |cursor| client.sessions(user, cursor).await).await?;
            let fields =
                ["id", "user", "method", "current", "address", "updated_at", "user_display_name"];
            Ok(context.output.list(&all, &fields)?)
        }
        Command::Refresh { file } => {
            let old: SessionTokens = serde_json::from_str(&password::read(&file, context)?)
                .map_err(|_| input::failure(&file, "it is not the output of `skep login`"))?;
            let new =
                context.anonymous()?.refresh_session(&old.refresh_token).await.map_err(
                    |error| password::ended(error, "the session has ended: sign in again"),
                )?;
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
    let client = context.anonymous()?;
    let tokens = args.send(context, async |login| client.sign_in_with(login).await).await?;
    Ok(context.output.json(&tokens)?)
}

impl LoginArgs {
    /// Makes a call with the password. If it needs a code, a terminal asks for one.
    pub(crate) async fn send<T>(
        self,
        context: &Context,
        call: impl AsyncFn(&Login) -> Result<Answer<T>, ClientError>,
    ) -> Result<T, Failure> {
        let password = self.password.read(context)?;
        let mut login = Login {
            email: self.email,
            password,
            tenant: context.global.tenant.clone(),
            code: self.code,
        };
        let mut answer = call(&login).await;
        let needs_code = answer.as_ref().is_err_and(|error| error.code() == Some("code_required"));
        if needs_code && let Some(code) = ask_for_code()? {
            login.code = Some(code);
            answer = call(&login).await;
        }
        Ok(answer.map_err(refused)?.body)
    }
}

fn ask_for_code() -> io::Result<Option<String>> {
    if !io::stdin().is_terminal() || !io::stderr().is_terminal() {
        return Ok(None);
    }
    write!(io::stderr(), "code: ")?;
    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    Ok(Some(line.trim().to_owned()).filter(|code| !code.is_empty()))
}

fn refused(error: ClientError) -> Failure {
    if error.status() == Some(401) {
        return Failure::new(Exit::Authentication, "the address or the password is wrong");
    }
    let hint = if let Some(tenants) = error.problem().and_then(|it| it.body.get("tenants")) {
        format!("add --tenant with one of {tenants}")
    } else if error.code() == Some("code_required") {
        "add --code".to_owned()
    } else if error.code() == Some("second_factor_missing") {
        "set one up with `skep second-factor begin`".to_owned()
    } else {
        return error.into();
    };
    Failure::from(error).with_hint(hint)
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
