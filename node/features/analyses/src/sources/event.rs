//! The parts of an event that rules read, whichever format it came in.

use std::net::IpAddr;

/// One line of a log, or one JSON event.
#[derive(Clone, Debug, Default)]
pub(crate) struct Event {
    /// The client.
    pub(crate) address: Option<IpAddr>,
    /// The port that the client has called.
    pub(crate) port: Option<u16>,
    /// In lower case.
    pub(crate) country: Option<String>,
    pub(crate) login: Option<Login>,
    /// The account of a login.
    pub(crate) user: Option<String>,
    /// The path of a request, without its query, if the server had no such page.
    pub(crate) missing_path: Option<String>,
    /// The texts that may hold an attack, without the escapes of the log's format.
    pub(crate) texts: Vec<(Place, String)>,
    /// The whole line, or the event as JSON.
    pub(crate) original: String,
}

/// The outcome of attempts to log in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Login {
    Failed {
        times: u32,
        stage: Stage,
    },
    Succeeded,
    /// A web server has served a request with a user name. It logs the name for a public page too, unchecked.
    Served,
}

/// The step of a login that reports a failure. sshd logs one attempt at several of them, so each is counted apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// A wrong password, and any failure of another program.
    Password,
    /// PAM, or the error log of a web server.
    Pam,
    /// An unknown user, or a known one who has left without a valid key.
    Connection,
}

/// The origin of a text, which decides how it is decoded and what is usual in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// A URL, a path with its query, or a query.
    Target,
    /// The field `payload`.
    Payload,
    /// Another input of a client, such as a parameter, a body or a user name.
    Value,
    /// The user agent or the referrer.
    Header,
    /// The words of a program, in which commands and paths are usual.
    Message,
}
