//! Tests of the personal data that a scan reports.

use super::*;

fn check(text: &str, expected: &[&str]) {
    let normal = Normal::of(text);
    let mut found = Findings::default();
    find(&normal, &mut found);
    let cut = |hit: &Hit| {
        text.chars()
            .skip(hit.start as usize)
            .take((hit.end - hit.start) as usize)
            .collect::<String>()
    };
    let reasons: Vec<String> =
        found.hits.iter().map(|hit| format!("{} {}", hit.detail, cut(hit))).collect();
    assert_eq!(reasons, expected, "{text:?}");
}

#[test]
fn each_kind_is_found_with_its_check() {
    check("Mail Anna.Becker@Example.com now.", &["email Anna.Becker@Example.com"]);
    check("SSN 219-09-9999.", &["ssn 219-09-9999"]);
    check("card 4111 1111 1111 1111 exp", &["credit_card 4111 1111 1111 1111"]);
    check("IBAN DE89 3704 0044 0532 0130 00 please", &["iban DE89 3704 0044 0532 0130 00"]);
    check("GB29NWBK60161331926819", &["iban GB29NWBK60161331926819"]);
    check(
        "call +49 30 1234 5678 or (212) 555-0147",
        &["phone +49 30 1234 5678", "phone (212) 555-0147"],
    );
    check("from 203.0.113.24 at noon", &["ip 203.0.113.24"]);
}

#[test]
fn a_number_is_found_beside_other_numbers() {
    check("2026\n219-09-9999\r\n219 09 9998\n1 Wages", &["ssn 219-09-9999", "ssn 219 09 9998"]);
    check(
        "4111111111111111 5555555555554444",
        &["credit_card 4111111111111111", "credit_card 5555555555554444"],
    );
    check("Visa 4111 1111 1111 1111 12/27", &["credit_card 4111 1111 1111 1111"]);
    check("4111 1111\n1111 1111", &["credit_card 4111 1111\n1111 1111"]);
    check("counts 4111 1111 1111 1111 2048 4096", &[]);
}

#[test]
fn look_alikes_are_left_alone() {
    check("order 4111111111111112, id 000-12-3456, 666-12-3456", &[]);
    check("version 1.2.3.4, 10.5.2, 300.1.1.1000, 2024-05-17 10:22:33", &[]);
    check("user@localhost, @handle, a@b", &[]);
    check("1234567890 1700000000000 3.14159265358979", &[]);
    check("0000 0000 0000 0000", &[]);
    check("DE89370400440532013001", &[]);
}
