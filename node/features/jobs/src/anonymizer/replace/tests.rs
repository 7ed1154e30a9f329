//! Tests the replacements on entities that are given by their text.

use super::*;

fn replaced(mode: Mode, text: &str, values: &[(Kind, &str)]) -> AnonymizedText {
    let found = |&(kind, value): &(Kind, &str)| {
        let start = text.find(value).unwrap();
        Found { kind, bytes: start..start + value.len() }
    };
    let options = AnonymizeOptions { mode, ..AnonymizeOptions::default() };
    let mut replacer = Replacer::new(options, Pepper::new(&[7; 32]), TenantId(1));
    replacer.replace(text, values.iter().map(found).collect())
}

#[test]
fn the_api_has_the_types_of_the_recognisers() {
    let names: Vec<_> = Kind::ALL.iter().map(|kind| kind.name()).collect();
    assert_eq!(names, api::anonymize::TYPES);
}

#[test]
fn the_longest_of_nested_entities_wins() {
    let values = [(Kind::Person, "ada"), (Kind::EmailAddress, "ada@b.org")];
    assert_eq!(replaced(Mode::Label, "To ada@b.org.", &values).text, "To <EMAIL_ADDRESS_1>.");
}

#[test]
fn the_more_sensitive_of_two_equal_spans_wins() {
    let values = [(Kind::PhoneNumber, "536 22 1847"), (Kind::Ssn, "536 22 1847")];
    assert_eq!(replaced(Mode::Label, "536 22 1847", &values).text, "<SSN_1>");
}

#[test]
fn the_rest_of_a_shorter_entity_is_replaced_too() {
    let values = [(Kind::Person, "Zoë King"), (Kind::EmailAddress, "King@mail.org")];
    let text = replaced(Mode::Label, "Zoë King@mail.org", &values).text;
    assert_eq!(text, "<PERSON_1> <EMAIL_ADDRESS_1>");
}

#[test]
fn a_mask_has_one_star_for_each_character() {
    assert_eq!(replaced(Mode::Mask, "é Zoë Ng!", &[(Kind::Person, "Zoë Ng")]).text, "é ******!");
}

#[test]
fn spellings_of_a_value_share_a_label_and_secrets_keep_their_case() {
    for (kind, first, second, number) in [
        (Kind::Person, "Ada King", "ADA\n KING", 1),
        (Kind::PhoneNumber, "(212) 555-0142", "212.555.0142", 1),
        (Kind::PhoneNumber, "+49 301234567", "%2B49%20301234567", 1),
        (Kind::EmailAddress, "ann@firma.de", "ann%2540firma%2Ede", 1),
        (Kind::EmailAddress, "a_b@firma.de", r"a\_b&#64;firma.de", 1),
        (Kind::Secret, "a@b", "a%40b", 2),
        (Kind::Iban, "DE89 3704", "de893704", 1),
        (Kind::IpAddress, "2001:DB8:0::1", "2001:db8::1", 1),
        (Kind::IpAddress, "1.11.1.1", "11.1.1.1", 2),
        (Kind::Secret, "abc", "ABC", 2),
    ] {
        let values = [(kind, first), (kind, second)];
        let result = replaced(Mode::Label, &format!("{first}, {second}"), &values);
        assert_eq!(result.text, format!("<{0}_1>, <{0}_{number}>", kind.name()));
    }
}

/// Clients keep hashes. The expected value is from Python's `hmac`.
#[test]
fn hashes_stay_as_they_were() {
    let result = replaced(Mode::Hash, "Ada@b.org", &[(Kind::EmailAddress, "Ada@b.org")]);
    assert_eq!(result.text, "<EMAIL_ADDRESS_050a1157cc6715b1>");
}
