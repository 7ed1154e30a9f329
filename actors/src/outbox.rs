//! Delivers the messages of a shard that this node owns, signed by the Standard Webhooks scheme. The next message of a
//! destination is sent only after the outcome of the last one is committed, so a new owner repeats at most one.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use base::clock;
use base::metrics::metrics;
use base::pepper::Pepper;
use fetch::outbound::{Outbound, RETRY_AFTER_MAX, Request, Response};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use protocol::TenantId;
use protocol::id::MessageId;
use protocol::outbox::{Command, Delivery, Event};
use serde_json::json;
use tracing::{debug, warn};

use crate::owned_shard::OwnedShard;

mod mail;
mod receiver;

use mail::MailError;
pub use mail::{Mail, Mailer};
use receiver::Receiver;
pub use receiver::{seal, secret, secret_text, unseal};

/// Longest time until a due message is noticed, and the pause after a failed proposal.
const INTERVAL: Duration = Duration::from_millis(400);
/// Attempts that run at the same time in a shard, and of one tenant: slow receivers must leave room for others.
const RUNNING_MAX: usize = 32;
const TENANT_RUNNING_MAX: usize = 8;
/// A message that has failed before starts only below this many attempts of its tenant. The other places are for
/// receivers that work.
const TENANT_RETRYING_MAX: usize = 4;
/// Due messages of a tenant that one round looks at.
const DUE_MAX: usize = 64;
/// Tenants that one round looks at. The next round continues after them.
const TENANTS_MAX: usize = 256;
/// The pause after a failed attempt begins with a second and doubles up to an hour.
const PAUSE_MS_MAX: u64 = 3_600_000;
/// A person waits for a mail, so its pauses stay short.
const MAIL_PAUSE_MS_MAX: u64 = 60_000;
/// The status with which a receiver says that it wants no more messages.
const GONE: u16 = 410;

/// The dependencies of message delivery.
#[derive(Clone, Debug)]
pub struct Outbox {
    pub outbound: Outbound,
    pub mailer: Option<Mailer>,
    /// A message whose attempt fails this long after it was queued becomes a dead letter.
    pub dead_after: Duration,
}

impl Outbox {
    /// Runs until it is aborted.
    pub(crate) async fn run(self, owned: Arc<OwnedShard>) {
        let (mut attempts, mut running) = (FuturesUnordered::new(), Running::default());
        let mut ticks = raft::ticks::ticks(INTERVAL);
        loop {
            for (tenant, delivery) in running.take_due(&owned) {
                attempts.push(self.attempt(&owned, tenant, delivery));
            }
            tokio::select! {
                _ = ticks.tick() => {}
                Some(ended) = attempts.next() => drop(running.messages.remove(&ended)),
            }
        }
    }

    /// Sends a message once and proposes the outcome.
    async fn attempt(
        &self,
        owned: &OwnedShard,
        tenant: TenantId,
        delivery: Delivery,
    ) -> (TenantId, MessageId) {
        let id = delivery.message.id;
        let command = if let Event::Mail { sealed, .. } = &delivery.message.event {
            Box::pin(self.deliver_mail(owned, tenant, &delivery, sealed)).await
        } else {
            match Receiver::of(owned, tenant, &delivery.message) {
                Ok(receiver) => self.deliver(owned, tenant, &delivery, &receiver).await,
                Err(outcome) => outcome,
            }
        };
        // Only the proposal is repeated: a shard without a quorum must not flood the receiver.
        while let Err(error) =
            owned.propose(protocol::Command::Outbox(tenant, command.clone())).await
        {
            debug!(%id, %error, "outcome of a message not committed yet");
            tokio::time::sleep(INTERVAL).await;
        }
        (tenant, id)
    }

    async fn deliver(
        &self,
        owned: &OwnedShard,
        tenant: TenantId,
        delivery: &Delivery,
        receiver: &Receiver,
    ) -> Command {
        let id = delivery.message.id;
        // The wait in a backup and in the hold of a restored cluster is no fault of the receiver.
        let tried_since = delivery.queued_at.max(owned.active_since().unwrap_or_default());
        let age = Duration::from_millis(owned.clock.now().ms_since(tried_since));
        let response = self.send(owned, tenant, delivery, receiver).await;
        let status = response.as_ref().ok().map(|response| response.status);
        let retry_after = response.as_ref().ok().and_then(Response::retry_after);
        let is_gone = status == Some(GONE);
        let (outcome, command) = match response.and_then(|response| accepted(response.status)) {
            Ok(()) => ("delivered", Command::Delivered(id)),
            Err(error) if is_gone || age >= self.dead_after => {
                warn!(%tenant, %id, error, "message is a dead letter");
                let cause =
                    if is_gone { "the URL is gone" } else { "deliveries failed for too long" };
                receiver.pause(owned, tenant, format!("{cause}: {error}")).await;
                ("dead", Command::Failed { id, error, pause_ms: None })
            }
            Err(error) => {
                let pause = pause_ms(delivery.attempts, retry_after);
                let pause_ms = Some(pause + rand::random_range(0..=pause / 10));
                ("failed", Command::Failed { id, error, pause_ms })
            }
        };
        metrics().outbox_attempts.with_label_values(&[outcome]).inc();
        command
    }

    async fn deliver_mail(
        &self,
        owned: &OwnedShard,
        tenant: TenantId,
        delivery: &Delivery,
        sealed: &str,
    ) -> Command {
        let id = delivery.message.id;
        let pepper = owned.map().map(|map| Pepper::new(&map.secrets.pepper));
        let mail = pepper.and_then(|pepper| Mail::open(&pepper, tenant, sealed));
        let sent = match (mail, &self.mailer) {
            (None, _) => Err(MailError::Permanent("the mail cannot be decrypted".to_owned())),
            (Some(mail), _) if owned.clock.now() >= mail.expires_at => {
                Err(MailError::Permanent("the mail has expired".to_owned()))
            }
            (Some(_), None) => Err(MailError::Temporary("this node has no mail.url".to_owned())),
            (Some(mail), Some(mailer)) => mailer.send(id, mail).await,
        };
        let (outcome, command) = match sent {
            Ok(()) => ("delivered", Command::Delivered(id)),
            Err(MailError::Permanent(error)) => {
                warn!(%tenant, %id, error, "mail is a dead letter");
                ("dead", Command::Failed { id, error, pause_ms: None })
            }
            Err(MailError::Temporary(error)) => {
                let pause = pause_ms(delivery.attempts, None).min(MAIL_PAUSE_MS_MAX);
                ("failed", Command::Failed { id, error, pause_ms: Some(pause) })
            }
        };
        metrics().outbox_attempts.with_label_values(&[outcome]).inc();
        command
    }

    async fn send(
        &self,
        owned: &OwnedShard,
        tenant: TenantId,
        delivery: &Delivery,
        receiver: &Receiver,
    ) -> Result<Response, String> {
        let Delivery { message, created_at, .. } = delivery;
        let data = if let Event::Audit { after, last } = message.event {
            let mut records =
                owned.group.view().audit.after(tenant, after, (last - after) as usize);
            // Retention may have dropped the first ones.
            records.retain(|link| link.record.seq <= last);
            let records = Vec::from_iter(records.iter().map(api::audit::Record::of));
            json!({"tenant_id": tenant.to_string(), "records": records})
        } else {
            api::feed::data_of(&message.event, owned.group.id())
        };
        let body = json!({"type": message.event.kind(), "timestamp": created_at.to_string(), "data": data}).to_string();
        let id = message.id.to_string();
        let now = (clock::median_wall_clock().0 / 1000).to_string();
        let signatures = receiver.signatures(&format!("{id}.{now}.{body}"));
        let headers = vec![
            ("content-type", "application/json".to_owned()),
            ("webhook-id", id),
            ("webhook-timestamp", now),
            ("webhook-signature", signatures),
        ];
        let request =
            Request { url: &receiver.url, headers, body: Some(body.into()), reads_body: false };
        let sending = self.outbound.send_with_secrets(&request, &receiver.headers);
        let sent = tokio::time::timeout(receiver.timeout(), sending).await;
        let sent = sent.map_err(|_| "the receiver did not answer in time")?;
        sent.map_err(|error| error.to_string())
    }
}

fn accepted(status: u16) -> Result<(), String> {
    match status {
        200..300 => Ok(()),
        status => Err(format!("the receiver answered {status}")),
    }
}

/// The pause after a failed attempt. The receiver can lengthen it, but not shorten it.
fn pause_ms(earlier_attempts: u32, retry_after: Option<Duration>) -> u64 {
    let asked_ms = retry_after.unwrap_or_default().min(RETRY_AFTER_MAX).as_millis() as u64;
    (1000 << earlier_attempts.min(20)).min(PAUSE_MS_MAX).max(asked_ms)
}

/// The attempts that run, and the tenant whose turn is next.
#[derive(Default)]
struct Running {
    messages: BTreeSet<(TenantId, MessageId)>,
    next: u128,
}

impl Running {
    fn take_due(&mut self, owned: &OwnedShard) -> Vec<(TenantId, Delivery)> {
        if owned.active_since().is_none() {
            return Vec::new();
        }
        let (view, now, mut taken) = (owned.group.view(), owned.clock.now(), Vec::new());
        let first = TenantId(self.next);
        let earlier = view.outbox.tenants(TenantId(0)).take_while(|&(tenant, _)| tenant < first);
        let tenants =
            view.outbox.tenants(first).chain(earlier).filter(|(_, counts)| counts.pending > 0);
        for (tenant, _) in tenants.take(TENANTS_MAX) {
            if self.messages.len() == RUNNING_MAX {
                break;
            }
            self.next = tenant.0.wrapping_add(1);
            let mut of_tenant = self.messages.iter().filter(|(of, _)| *of == tenant).count();
            for due in view.outbox.due(tenant, now).take(DUE_MAX) {
                if of_tenant == TENANT_RUNNING_MAX || self.messages.len() == RUNNING_MAX {
                    break;
                }
                let may_start = due.attempts == 0 || of_tenant < TENANT_RETRYING_MAX;
                if may_start && self.messages.insert((tenant, due.message.id)) {
                    of_tenant += 1;
                    taken.push((tenant, due.into_owned()));
                }
            }
        }
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_receiver_lengthens_the_pause_to_at_most_an_hour() {
        let pause = |attempts, asked_s| pause_ms(attempts, Some(Duration::from_secs(asked_s)));
        assert_eq!(pause_ms(2, None), 4_000);
        assert_eq!([pause(0, 120), pause(3, 0), pause(0, u64::MAX)], [120_000, 8_000, 3_600_000]);
    }
}
