//! Client calls for the incidents of analyses.

pub use api::incidents::{
    Incident, IncidentLine, IncidentPoint, IncidentStatus, IncidentSummary, IncidentType,
};
use api::records::DeletedRecord;
use serde::Serialize;

use crate::{Answer, Call, Client, ClientError, List, new_idempotency_key};

const INCIDENTS: &str = "/v1/incidents";

#[derive(Serialize)]
struct StatusChange<'a> {
    status: IncidentStatus,
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<&'a str>,
}

impl Client {
    /// A page of the incidents, oldest first.
    pub async fn incidents(
        &self,
        status: Option<IncidentStatus>,
        source: Option<&str>,
        cursor: Option<&str>,
    ) -> Result<Answer<List<Incident>>, ClientError> {
        let call = Call::get(INCIDENTS).query("status", status.map(IncidentStatus::name));
        self.json(call.query("source", source).query("cursor", cursor)).await
    }

    pub async fn incident(&self, id: &str) -> Result<Answer<Incident>, ClientError> {
        self.json(Call::get(INCIDENTS).segment(id)).await
    }

    /// A closed incident can only become expected, and an expected one only closed.
    pub async fn set_incident_status(
        &self,
        id: &str,
        status: IncidentStatus,
        note: Option<&str>,
    ) -> Result<Answer<Incident>, ClientError> {
        let call = Call::patch(INCIDENTS).segment(id).json(&StatusChange { status, note })?;
        self.json(call.idempotency_key(new_idempotency_key())).await
    }

    pub async fn delete_incident(&self, id: &str) -> Result<Answer<DeletedRecord>, ClientError> {
        self.json(Call::delete(INCIDENTS).segment(id).idempotency_key(new_idempotency_key())).await
    }
}
