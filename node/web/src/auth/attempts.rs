//! Authentication under the limit on failures. The context layer counts every 401; this module excuses those of
//! credentials that the cluster may once have issued, and keeps repeated and guessed credentials from the owners.

use std::pin::pin;
use std::task::Poll;

use futures::poll;
use protocol::Digest;
use protocol::audit::secrets::{JWT_PREFIX, TOKEN_PREFIX};
use protocol::keys::{ApiKey, is_admin_key};

use super::users::Token;
use super::{Principal, feed_token, imported, tokens};
use crate::app::App;
use crate::context::Context;
use crate::error::{Code, Problem};
use crate::front_door::{History, Source};
use crate::headers::Credential;
use crate::operations::Guards;

/// One credential from a source to which the limit applies.
pub(super) struct Attempt<'a> {
    pub(super) app: &'a App,
    pub(super) context: &'a Context,
    pub(super) source: Source,
    pub(super) credential: &'a Credential,
}

impl Attempt<'_> {
    /// Authenticates the credential. A cached key from a source without failures costs no further hash.
    pub(super) async fn run(&self, guards: Guards) -> Result<Principal, Problem> {
        let limiter = &self.app.http_state.front_door.limiter;
        if limiter.is_watched(self.source) {
            Box::pin(self.hold_back()).await?;
        }
        let mut check = pin!(Principal::of(self.app, self.credential, guards));
        let checked = match poll!(&mut check) {
            Poll::Ready(checked) => checked,
            // The key cache has missed, so a credential is noted about once for each time that it is cached.
            Poll::Pending => check.await.inspect(|_| limiter.note_accepted(self.digest())),
        };
        if checked.as_ref().is_err_and(|problem| problem.code() == Code::Unauthenticated) {
            self.note_refusal();
        }
        checked
    }

    /// Repeats a recent refusal, and lets a new key wait for its look-up.
    async fn hold_back(&self) -> Result<(), Problem> {
        let limiter = &self.app.http_state.front_door.limiter;
        match limiter.history(&self.digest()) {
            History::JustRefused => {
                self.context.excuse_failure();
                Err(Problem::unauthenticated())
            }
            History::New | History::Refused if self.is_key() => {
                limiter.wait_for_look_up(self.source).await
            }
            History::New | History::Refused | History::Accepted => Ok(()),
        }
    }

    /// A token proves its origin. A key does not, so it counts once unless this node has accepted it before.
    fn note_refusal(&self) {
        let is_key = self.is_key();
        if feed_token::Claims::open(self.app, self.credential.expose()).is_ok() {
            // Its refusal on another route must not be repeated on the feed.
            self.context.excuse_failure();
            return;
        }
        if !is_key && !self.is_genuine_token() {
            return;
        }
        let limiter = &self.app.http_state.front_door.limiter;
        let digest = self.digest();
        if !is_key || limiter.history(&digest) != History::New {
            self.context.excuse_failure();
        }
        limiter.note_refused(self.source, digest);
    }

    /// Whether the credential has the form and the checksum of an API key or an operator key, or may be imported.
    fn is_key(&self) -> bool {
        let text = self.credential.expose();
        is_admin_key(text) || ApiKey::parse(text).is_ok() || imported::has_form(text)
    }

    fn is_genuine_token(&self) -> bool {
        let text = self.credential.expose();
        (text.starts_with(TOKEN_PREFIX) && Token::open(self.app, text).is_ok())
            || (text.starts_with(JWT_PREFIX) && tokens::is_genuine(self.app, text))
    }

    fn digest(&self) -> Digest {
        Digest::of(self.credential.expose())
    }
}
