//! The bytes of what protocol version 15 adds.

use super::hex;
use crate::codec::encode_part;
use crate::documents::{Access, Document, DocumentEvent, Happening, Text};
use crate::id::DocumentId;
use crate::jobs::Blob;
use crate::measures::{Measure, Measured};
use crate::outbox::Event;
use crate::plans::Limits;
use crate::records::RecordKey;
use crate::records::timers::{Action, Queue, TimerId};
use crate::{Command, Digest, JobId, TenantId, Time, feed, jobs};

fn bytes(value: &impl serde::Serialize) -> String {
    hex(&encode_part(value).unwrap())
}

#[test]
fn the_feed_and_the_measures_keep_their_bytes() {
    assert_eq!(bytes(&Command::BeginFeed), "15");
    let subject = RecordKey::constant("a");
    let measured = Measured { tenant: TenantId(1), subject, measure: Measure::of(7, 2, 1) };
    let buckets = "00".repeat(14);
    assert_eq!(bytes(&Command::Measure(vec![measured])), format!("16010161000102010701{buckets}"));
    assert_eq!(bytes(&jobs::Command::Erase { job: JobId(9), placeholder: None }), "0d0900");
    assert_eq!(bytes(&(TimerId::Feed, Action::DropOldEvents, Queue::Runs)), "080905");
    assert_eq!(bytes(&Event::Audit { after: 1, last: 2 }), "040102");
    let limits = Limits { questions_retention_days: Some(3), ..Limits::default() };
    assert_eq!(bytes(&limits), format!("{}06{}010300", "00".repeat(11), "00".repeat(9)));
}

#[test]
fn an_event_of_a_document_keeps_its_bytes() {
    let blob = Blob::plain(Digest([0; 32]), 0);
    let document = Document {
        id: DocumentId(5),
        title: None,
        collection: Some(RecordKey::constant("c")),
        metadata: None,
        version: 2,
        text: Text { blob, characters: 0, sha256: String::new() },
        created_at: Time(0),
        updated_at: Time(0),
        external_id: None,
        files: Vec::new(),
        reading: None,
        written_at: None,
        releases: Default::default(),
        markup: None,
        access: Access { is_restricted: true, ..Access::default() },
    };
    let refused = Happening::Refused { reason: "r".to_owned() };
    let event = Event::Document(Box::new(DocumentEvent::new(refused, &document)));
    assert_eq!(bytes(&feed::Entry { at: Time(7), event }), "070303017205020101630100");
}
