//! Filters on the index of fields, before and after its commit.

use search::fields::{Field, terms};
use search::filter::Condition;
use search::text::{Analysed, Sets};
use serde_json::{Value, json};

use crate::ranking::open;

/// Each case is a filter, and the positions of the documents that meet it.
#[track_caller]
fn check(documents: Value, cases: Value) {
    let dir = tempfile::tempdir().unwrap();
    let mut index = open(&dir);
    let documents = documents.as_array().unwrap();
    for (key, metadata) in (0..).zip(documents) {
        index.insert(key, Analysed::of_terms(&terms(metadata)));
    }
    for _ in 0..2 {
        for case in cases.as_array().unwrap() {
            let sets =
                index.sets_with(Condition::parse(&case[0]).unwrap(), &|| false).unwrap().unwrap();
            let found = (0..documents.len() as u64).filter(|key| match &sets {
                Sets::Only(keys) => keys.contains(key),
                Sets::AllBut(keys) => !keys.contains(key),
            });
            assert_eq!(Value::from_iter(found), case[1], "{}", case[0]);
        }
        index.commit().unwrap();
    }
}

#[test]
fn a_negation_also_finds_documents_without_the_field() {
    check(
        json!([{"tag": "a"}, {"tag": ["a", "b"]}, {"tag": null}, {"tag": []}, {}]),
        json!([
            [{"tag": {"$ne": "a"}}, [2, 3, 4]], [{"tag": {"$nin": ["b", null]}}, [0, 3, 4]],
            [{"tag": {"$exists": false}}, [4]], [{"tag": {"$in": []}}, []], [{"tag": ["b", "a", "b"]}, [1]],
            [{"$not": {"$or": [{"tag": "b"}, {"tag": null}]}}, [0, 3, 4]], [{}, [0, 1, 2, 3, 4]]
        ]),
    );
}

#[test]
fn numbers_compare_exactly_and_are_no_texts() {
    let big = 4_223_372_036_854_775_806_u64;
    check(
        json!([{"n": 1}, {"n": "1"}, {"n": -2.5}, {"n": big}, {"n": big + 1}, {"n": [0, 9]}]),
        json!([
            [{"n": {"$in": [1.0]}}, [0]], [{"n": "1"}, [1]], [{"n": big}, [3]], [{"n": {"$gt": big}}, [4]],
            [{"n": {"$gte": 1.5, "$lte": big}}, [3, 5]], [{"n": {"$lt": -0.0}}, [2]],
            [{"n": {"$gt": 0, "$lt": 9}}, [0]], [{"n": {"$gt": 9, "$lt": 0}}, []]
        ]),
    );
    check(
        json!([{"n": i64::MIN}, {"n": i64::MIN + 1}, {"n": "1"}]),
        json!([[{"n": {"$gt": i64::MIN, "$lt": i64::MIN + 2}}, [1]], [{"n": {"$ne": "1"}}, [0, 1]]]),
    );
}

#[test]
fn a_day_is_compared_as_it_is_written_and_a_time_as_an_instant() {
    let dates =
        ["2026-03-19", "2026-03-19T23:30:00Z", "2026-03-20T00:00:00+01:00", "9999-12-31", "soon"];
    check(
        Value::from_iter(dates.map(|date| json!({"at": date}))),
        json!([
            [{"at": {"$lte": "2026-03-19"}}, [0, 1]], [{"at": {"$gt": "2026-03-19"}}, [2, 3]],
            [{"at": {"$lt": "2026-03-19 23:15:00"}}, [0, 2]], [{"at": {"$gt": "2026-03-19T23:15:00Z"}}, [1, 3]]
        ]),
    );
}

#[test]
fn a_path_finds_nested_fields_and_names_with_dots() {
    check(
        json!([{"client": {"id": 7, "town": "Ely"}}, {"client.id": 7}, {"client": [{"id": 8}]}]),
        json!([
            [{"client.id": 7}, [0, 1]], [{"client": {"id": {"$gt": 7}}}, [2]],
            [{"client": {"town": "Ely", "id": 7}}, [0]]
        ]),
    );
}

#[test]
fn a_wrong_operator_or_operand_is_named() {
    let cases = json!([
        [{"a": {"$regex": "x"}}, "$regex"], [{"$gte": 1}, "$gte"], [{"a": {"$gt": "2025"}}, "a number or a date"],
        [{"a": {"$lt": "2026-02-30"}}, "a date"], [{"a": {"$in": 1}}, "a list"], [{"$or": []}, "one or more"],
        [{"a": {"$gt": 1, "lt": 2}}, "has lt"], [{"a": [{"$gt": 1}]}, "$and"], [{"$and": [1]}, "object"],
        [{"a": {"$ne": {"$in": [1]}}}, "a single value"]
    ]);
    for case in cases.as_array().unwrap() {
        let refusal = Condition::parse(&case[0]).unwrap_err().to_string();
        assert!(refusal.contains(case[1].as_str().unwrap()), "{refusal}");
    }
}

#[test]
fn values_are_counted_exactly_and_once_for_a_current_document() {
    let dir = tempfile::tempdir().unwrap();
    let mut index = open(&dir);
    for (key, sizes) in (0..).zip([json!("25 m"), json!("9 m"), json!(["2.5 m", "25 m", "25 m"])]) {
        index.commit().unwrap();
        index.insert(key, Analysed::of_terms(&terms(&json!({"size": sizes}))));
    }
    index.remove(1);
    let counts =
        index.count_terms(&Field::named("size").values(), &|_| true, &|| false).unwrap().unwrap();
    let counts =
        counts.into_iter().map(|(json, count)| json!([json.parse::<Value>().unwrap(), count]));
    assert_eq!(Value::from_iter(counts), json!([["2.5 m", 1], ["25 m", 2]]));
    let removed = Condition::parse(&json!({"size": "9 m"})).unwrap();
    assert_eq!(index.sets_with(removed, &|| false).unwrap(), Some(Sets::Only(Vec::new())));
}
