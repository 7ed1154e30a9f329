//! Client calls for schedules, which submit jobs at recurring times.

use api::records::DeletedRecord;
pub use api::schedules::{Recurrence, Schedule, ScheduleRun};
use serde::Serialize;
use serde_json::json;

use crate::pipelines::RunInput;
use crate::{Answer, Call, Client, ClientError, List, new_idempotency_key};

const SCHEDULES: &str = "/v1/schedules";

/// The body of `POST /v1/schedules`.
#[derive(Debug, Clone, Default, Serialize)]
pub struct NewSchedule {
    pub cron: Option<String>,
    pub every_s: Option<u64>,
    pub time_zone: Option<String>,
    pub catch_up: Option<String>,
    /// The body of `POST /v1/jobs`; `null` for a pipeline.
    #[serde(skip_serializing_if = "serde_json::Value::is_null")]
    pub job: serde_json::Value,
}

/// A change of a schedule. Absent fields keep their values.
#[derive(Debug, Clone, Default)]
pub struct ScheduleChange {
    pub fields: NewSchedule,
    /// Replaces the work by runs of this pipeline with `input`.
    pub pipeline: Option<String>,
    pub input: RunInput,
    /// The change is refused if the schedule has another version.
    pub if_version: Option<u64>,
}

impl Client {
    pub async fn create_schedule(
        &self,
        new: &NewSchedule,
    ) -> Result<Answer<Schedule>, ClientError> {
        self.json(Call::post(SCHEDULES).json(new)?.idempotency_key(new_idempotency_key())).await
    }

    /// Creates a schedule that runs a pipeline with this input. `new` has no job.
    pub async fn create_pipeline_schedule(
        &self,
        new: &NewSchedule,
        pipeline: &str,
        input: &RunInput,
    ) -> Result<Answer<Schedule>, ClientError> {
        let mut body = json!(new);
        body["pipeline"] = json!(input);
        body["pipeline"]["name"] = pipeline.into();
        self.json(Call::post(SCHEDULES).json(&body)?.idempotency_key(new_idempotency_key())).await
    }

    /// Changes the timetable or the work of a schedule.
    pub async fn update_schedule(
        &self,
        id: &str,
        change: &ScheduleChange,
    ) -> Result<Answer<Schedule>, ClientError> {
        let mut body = json!(change.fields);
        if let Some(name) = &change.pipeline {
            body["pipeline"] = json!(change.input);
            body["pipeline"]["name"] = name.as_str().into();
        }
        let mut call = Call::patch(SCHEDULES).segment(id).json(&body)?;
        if let Some(version) = change.if_version {
            call = call.if_match(format!("\"{version}\""));
        }
        self.json(call.idempotency_key(new_idempotency_key())).await
    }

    /// Starts the work of each tick from one past time until before another, both in RFC 3339, unless it has run.
    pub async fn backfill_schedule(
        &self,
        id: &str,
        from: &str,
        to: &str,
    ) -> Result<Answer<Schedule>, ClientError> {
        let call = Call::post(SCHEDULES)
            .segment(id)
            .segment("backfill")
            .json(&json!({"from": from, "to": to}))?;
        self.json(call.idempotency_key(new_idempotency_key())).await
    }

    /// Like [`Self::backfill_schedule`], but also repeats the ticks that have run.
    pub async fn backfill_schedule_again(
        &self,
        id: &str,
        from: &str,
        to: &str,
    ) -> Result<Answer<Schedule>, ClientError> {
        let body = json!({"from": from, "to": to, "again": true});
        let call = Call::post(SCHEDULES).segment(id).segment("backfill").json(&body)?;
        self.json(call.idempotency_key(new_idempotency_key())).await
    }

    /// A page of the schedules, oldest first.
    pub async fn schedules(
        &self,
        cursor: Option<&str>,
    ) -> Result<Answer<List<Schedule>>, ClientError> {
        self.json(Call::get(SCHEDULES).query("cursor", cursor)).await
    }

    pub async fn schedule(&self, id: &str) -> Result<Answer<Schedule>, ClientError> {
        self.json(Call::get(SCHEDULES).segment(id)).await
    }

    /// A page of its runs, oldest first.
    pub async fn schedule_runs(
        &self,
        id: &str,
        cursor: Option<&str>,
    ) -> Result<Answer<List<ScheduleRun>>, ClientError> {
        self.json(Call::get(SCHEDULES).segment(id).segment("runs").query("cursor", cursor)).await
    }

    pub async fn pause_schedule(&self, id: &str) -> Result<Answer<Schedule>, ClientError> {
        self.json(
            Call::post(SCHEDULES)
                .segment(id)
                .segment("pause")
                .idempotency_key(new_idempotency_key()),
        )
        .await
    }

    pub async fn resume_schedule(&self, id: &str) -> Result<Answer<Schedule>, ClientError> {
        self.json(
            Call::post(SCHEDULES)
                .segment(id)
                .segment("resume")
                .idempotency_key(new_idempotency_key()),
        )
        .await
    }

    pub async fn delete_schedule(&self, id: &str) -> Result<Answer<DeletedRecord>, ClientError> {
        self.json(Call::delete(SCHEDULES).segment(id).idempotency_key(new_idempotency_key())).await
    }

    /// Submits its job now.
    pub async fn trigger_schedule(&self, id: &str) -> Result<Answer<ScheduleRun>, ClientError> {
        self.json(
            Call::post(SCHEDULES)
                .segment(id)
                .segment("trigger")
                .idempotency_key(new_idempotency_key()),
        )
        .await
    }
}
