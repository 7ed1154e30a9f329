//! Tests of rendering problems.

use axum::http::header::RETRY_AFTER;

use super::*;

fn json(problem: &Problem) -> serde_json::Value {
    serde_json::from_slice(&problem.render("/v1/me", "req_1")).unwrap()
}

#[test]
fn every_code_is_listed_once_and_has_an_outcome_exactly_on_5xx() {
    for code in Code::ALL {
        let meaning = code.meaning();
        assert_eq!(Code::parse(meaning.name), Some(code));
        assert_eq!(meaning.outcome.is_some(), meaning.status.as_u16() >= 500, "{code:?}");
        let body = json(&Problem::new(code));
        assert_eq!(body["type"], format!("/problems/{}", meaning.name));
        assert_eq!(body["status"], meaning.status.as_u16());
        assert_eq!(body.get("outcome").is_some(), meaning.status.as_u16() >= 500);
    }
}

#[test]
fn the_word_quota_is_said_for_quota_exceeded_only() {
    for code in Code::ALL {
        let limited = Limited {
            policy: "per_day".to_owned(),
            limit: 9,
            remaining: 0,
            reset_s: 7,
            retry_after_ms: 6001,
        };
        let body = json(&Problem::limited(code, limited));
        let says_quota = body["detail"].as_str().unwrap().contains("quota");
        assert_eq!(says_quota, code == Code::QuotaExceeded, "{body}");
    }
}

#[test]
fn retry_after_is_the_ceiling_in_seconds() {
    let response = Problem::new(Code::NoLeader).retry_after_ms(1001).respond("/", "req_1");
    assert_eq!(response.headers()[RETRY_AFTER], "2");
    let response = Problem::new(Code::Draining).respond("/", "req_1");
    assert_eq!(response.headers()[RETRY_AFTER], "1");
}

#[test]
fn a_body_stays_below_its_limit() {
    let nasty = "\u{1}".repeat(5000);
    let mistakes = vec![InvalidField { pointer: nasty.clone(), detail: nasty.clone() }; 40];
    let bytes = Problem::validation(mistakes).render(&nasty, "req_1");
    assert!(bytes.len() < BODY_BYTES_MAX, "{} bytes", bytes.len());
    let bytes = Problem::malformed(nasty.clone()).render(&nasty, "req_1");
    assert!(bytes.len() < BODY_BYTES_MAX, "{} bytes", bytes.len());
}

#[test]
fn a_401_and_a_404_never_say_why() {
    let plain = Problem::unauthenticated().render("/", "r");
    assert_eq!(Problem::new(Code::Unauthenticated).detail("revoked").render("/", "r"), plain);
    let plain = Problem::not_found().render("/", "r");
    assert_eq!(Problem::new(Code::NotFound).detail("job_1").render("/", "r"), plain);
}
