//! Tests of the responses that servers of language models send.

use std::cell::RefCell;

use serde_json::{Value, json};

use super::{ANSWER_BYTES_MAX, Completion, Fault};

const DONE: &str = "data: [DONE]\n\n";

/// The answer in a response that arrives byte by byte, and the text that was emitted.
fn read(response: &str) -> (Result<String, Fault>, String) {
    let emitted = RefCell::new(String::new());
    let emit = |text: &str| emitted.borrow_mut().push_str(text);
    let answer = || {
        let mut completion = Completion::default();
        for byte in response.bytes() {
            if completion.read(&[byte], &emit)? {
                return completion.into_answer();
            }
        }
        completion.end(&emit)
    };
    (answer(), emitted.take())
}

/// The answer of a response. It must equal the emitted text.
fn answer_of(response: &str) -> Result<String, Fault> {
    let (answer, emitted) = read(response);
    answer.inspect(|answer| assert_eq!(*answer, emitted))
}

fn delta(content: impl Into<Value>) -> String {
    format!("data: {}\n\n", json!({"choices": [{"delta": {"content": content.into()}}]}))
}

fn finish(reason: &str) -> String {
    format!("data: {}\n\n", json!({"choices": [{"finish_reason": reason}]}))
}

#[test]
fn only_a_normal_end_gives_an_answer() {
    for reason in ["stop", "STOP", "eos_token"] {
        assert_eq!(answer_of(&(delta("24") + &finish(reason))).unwrap(), "24");
    }
    for reason in ["length", "content_filter", "abort", "error", "tool_calls", "unheard_of"] {
        let response = delta("24") + &finish(reason) + DONE;
        assert_eq!(answer_of(&response), Err(Fault::Abnormal(reason.to_owned())));
    }
    assert_eq!(answer_of(&delta("24")), Err(Fault::Stopped));
    assert_eq!(answer_of(&(delta("24") + &finish(""))), Err(Fault::Stopped));
}

#[test]
fn each_form_of_an_error_in_the_stream_is_a_fault() {
    for error in [
        r#"data: {"error": {"message": "full"}}"#,
        r#"data: {"error": "full"}"#,
        r#"data: {"object": "error", "message": "full"}"#,
        r#"data: {"detail": "full"}"#,
        r#"data: {"choices": [{"error": {"message": "full"}}]}"#,
        r#"error: {"code": 500, "message": "full"}"#,
        "event: error\ndata: full",
    ] {
        let response = delta("24") + error + "\n\n" + DONE;
        assert_eq!(answer_of(&response), Err(Fault::Reported("full".to_owned())), "{error}");
    }
    assert_eq!(answer_of(&(delta("24") + "{}")), Err(Fault::Reported(String::new())));
}

#[test]
fn a_response_may_lack_its_last_line_end_or_be_one_object() {
    assert_eq!(answer_of(&(delta("900 €") + ": ping\ndata: [DONE]")).unwrap(), "900 €");
    for (reason, wanted) in
        [(Some("stop"), Some("900")), (None, Some("900")), (Some("length"), None)]
    {
        let object = json!({"choices": [{"message": {"content": "900"}, "finish_reason": reason}]});
        assert_eq!(answer_of(&format!("{object:#}\n")).ok().as_deref(), wanted);
    }
}

#[test]
fn reasoning_before_the_answer_is_left_out() {
    for (text, wanted) in [
        ("\n<think>Is it 700 € or more?</think>\n\n900 €", Some("900 €")),
        ("[THINK]700 €?[/THINK]900 €", Some("900 €")),
        ("[1] 900 €", Some("[1] 900 €")),
        ("<three> or <think>a</think>", Some("<three> or <think>a</think>")),
        ("<think>It never ends", None),
    ] {
        let pieces: String = text.chars().map(|next| delta(next.to_string())).collect();
        for events in [pieces, delta(text)] {
            assert_eq!(answer_of(&(events + DONE)).ok().as_deref(), wanted);
        }
    }
}

#[test]
fn reasoning_without_an_opening_tag_is_left_out_and_does_not_count_as_length() {
    let reasoning = delta("700? ".repeat(ANSWER_BYTES_MAX / 4));
    assert_eq!(read(&(reasoning.clone() + DONE)).0, Err(Fault::TooLong));
    let response = reasoning + &delta("\n</thi") + &delta("nk>\n\n900 €") + DONE;
    assert_eq!(read(&response).0.unwrap(), "900 €");
}

#[test]
fn only_the_texts_of_a_list_of_parts_are_read() {
    let thinking = json!({"type": "thinking", "thinking": [{"type": "text", "text": "Hm."}]});
    let parts = json!([thinking, {"type": "text", "text": "Not "}]);
    assert_eq!(answer_of(&(delta(parts) + &delta("900 €") + DONE)).unwrap(), "Not 900 €");
}
