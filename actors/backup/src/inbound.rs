//! Answers the requests of other nodes about backups.

use std::sync::Arc;

use actors::remote::{Envelope, Inbound, PeerId, ReplyFrame};
use futures::future::BoxFuture;

use super::regions::KIND_BACKUP_PART;
use super::{Backups, KIND_BACKUP};

impl Backups {
    /// A handler for the messages of other nodes, which passes those that do not concern backups to `others`.
    #[must_use]
    pub fn before(&self, others: impl Inbound) -> Arc<dyn Inbound> {
        Arc::new(Handler { backups: self.clone(), others })
    }
}

struct Handler<T> {
    backups: Backups,
    others: T,
}

impl<T: Inbound> Inbound for Handler<T> {
    fn call(&self, from: PeerId, envelope: Envelope) -> BoxFuture<'static, ReplyFrame> {
        if ![KIND_BACKUP, KIND_BACKUP_PART].contains(&envelope.kind) {
            return self.others.call(from, envelope);
        }
        let backups = self.backups.clone();
        Box::pin(async move {
            let answer = match envelope.kind {
                KIND_BACKUP => backups.serve(&envelope.payload).await,
                _ => backups.serve_part(&envelope.payload).await,
            };
            answer.map_or(ReplyFrame::Internal, |answer| ReplyFrame::Ok(answer.into()))
        })
    }

    fn post(&self, from: PeerId, envelope: Envelope) {
        self.others.post(from, envelope);
    }
}
