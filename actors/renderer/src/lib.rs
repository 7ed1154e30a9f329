//! Runs the scripts of web pages in Chromium, as a service behind a Unix socket.
//!
//! Invariant: the browser has no network. The node that asked for a page answers each of its requests.

mod browser;
mod channel;
mod client;
mod messages;
mod service;
mod tab;

pub use browser::Settings;
pub use client::Renderer;
pub use messages::{Body, Header, Page, RenderError, Request, Response};
pub use service::{BROWSERS_MAX, Service, StartError};
