//! Tests of the recognisers of personal data. All texts are model-written, and all keys are invented.

use inference::personal::{Kind, find_all};
use proptest::prelude::*;

/// Checks that the parts between `«` and `»`, and no others, are found and have this type.
#[track_caller]
fn check(kind: Kind, marked: &[&str]) {
    for marked in marked {
        let text = marked.replace(['«', '»'], "");
        let parts = marked.split(['«', '»']).skip(1).step_by(2);
        let expected: Vec<_> = parts.map(|part| (kind, part)).collect();
        let found: Vec<_> =
            find_all(&text).into_iter().map(|found| (found.kind, &text[found.bytes])).collect();
        assert_eq!(found, expected, "{text:?}");
    }
}

#[test]
fn a_label_widens_the_forms_of_phone_numbers() {
    check(
        Kind::PhoneNumber,
        &[
            "Desk: «+1-202-555-0143x12»\nMobile: «01.99.00.12.34»\nFax: «2025550178»",
            "Phone:\n«555 0143»\n\nE-mail:",
            "Tel.«5550143», «555 0144» or «555 0145 ext. 7»",
            "Springfield 61089\n«55-50-14-31» office\n«2025550178»-Fax",
            "Please call me at «2025550178».",
            "{\"phone_number\": \"«5550143»\"}",
            "联系电话：«13800138000»",
        ],
    );
}

#[test]
fn phone_numbers_in_dialling_form_need_no_label() {
    check(
        Kind::PhoneNumber,
        &[
            "«1-800-555-0143» «202-555-0144»",
            "«(+44) 20 7946 0958»",
            "«+46 (0)8 555 014 33»\n«030 5550 1433»\n12 guests",
            "(«202.555.0143»)",
        ],
    );
}

#[test]
fn other_numbers_near_a_label_are_no_phone_numbers() {
    check(
        Kind::PhoneNumber,
        &[
            "Order 2025550178 shipped.",
            "Phone order 2025550178",
            "The phone sold 12 500 000 times, to 1 250 300 mobile users.",
            "Call on 2024-05-17 or 17.05.2024. Phone: 2019-2024",
            "The call returned 123 456 789.",
            "a call to 1.2.840.113549.1.1.1",
            "The office is at 675 62314 Main Street.",
            "Total 5550143\nPhone: none",
        ],
    );
}

#[test]
fn coordinates_are_no_personal_data() {
    check(
        Kind::PhoneNumber,
        &[
            "+47.4210661234 +10.9853651234",
            "+40.71280-74.00600, +48.8577+002.2950",
            "US +404251-0740023 America/New_York",
            "047.4210 010.9853 and 120.123 4567",
            "0.12345 0.6543",
        ],
    );
}

#[test]
fn a_label_widens_the_forms_of_cards_and_keeps_the_check_digit() {
    check(
        Kind::CreditCard,
        &[
            "My card number is «4222222222222»",
            "cc «501800000009»",
            "Article 4222222222222",
            "My card number is 4222222222223",
            "SIM card ICCID 4222222222222",
        ],
    );
}

#[test]
fn cards_are_found_with_dots_and_after_other_numbers() {
    check(
        Kind::CreditCard,
        &[
            "«4111.1111.1111.1111».",
            "«3782.822463.10005»",
            "row 17 «4111111111111111»",
            "41111111.11111111",
        ],
    );
}

#[test]
fn a_label_widens_the_forms_of_ssns() {
    check(
        Kind::Ssn,
        &["SSN «219099999»", "SS no. «219.09.9999»", "(«219-09-9999»)", "Lot 219099999"],
    );
}

#[test]
fn mail_addresses_are_found_whole() {
    check(
        Kind::EmailAddress,
        &[
            "'«o'brien@example.com»', «søren@example.dk».",
            "https://example.com/?to=«anna@example.com»",
            "«anna@example.com»:hunter2",
            "For ssh access, ask «anna@example.com».",
        ],
    );
}

#[test]
fn accounts_on_hosts_are_no_mail_addresses() {
    check(
        Kind::EmailAddress,
        &[
            "ssh -p 2222 -A deploy@build.example.com",
            "git clone git@example.com:team/app.git",
            "root@web.example.com:~# cp a backup@nas.example.com:/srv",
            "sftp://anna@files.example.com/in",
            "Ciphers aes128-gcm@openssh.com",
        ],
    );
}

#[test]
fn ip_addresses_of_both_versions_are_found() {
    check(
        Kind::IpAddress,
        &[
            "«10.0.4.27»:8080 200 «203.0.113.9» «203.0.113.24».",
            "[«2001:db8::8a2e:370:7334»]:443, ip:«fe80::1».",
            "«d4f1:0db8:85a3:1111:2222:8a2e:0370:7334»",
            "DNS «8.8.8.8», but kernel 2.6.8.1",
            "version 11.2.3.40, 1.3.6.1.4.1, 127.0.0.1, 255.255.0.0",
            "add::face, ::1, 10:22:33, 20:01:0d:b8:85:a3:00:00:8a:2e",
        ],
    );
}

#[test]
fn keys_are_found_by_their_form() {
    // The keys are put together here, so that scanners of repositories pass this file.
    let random = "q7Lm2Xv9Rt4Kp8Zs1Wd6Hn3Bc5Fy0Gj2Ua7E";
    for prefix in ["ghp_", "sk_live_", "sk-proj-", "xoxb-1234567890-", "AIza", "hf_"] {
        check(Kind::Secret, &[&format!("Use «{prefix}{random}».")]);
    }
    check(
        Kind::Secret,
        &[
            "«AKIAIOSFODNN7EXAMPLE»",
            "«eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiIxIn0.c2lnbmF0dXJl».",
            "sk-learn-compatible-estimators-2 and ghp_xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx",
        ],
    );
}

#[test]
fn a_private_key_is_found_with_its_lines() {
    let head = "-----BEGIN EC PRIVATE KEY-----\nTm90IGEga2V5LCBvbmx5IGEgdGVzdA+/";
    check(
        Kind::Secret,
        &[
            &format!("Key:\n«{head}\nZW5k\n-----END EC PRIVATE KEY-----»\nBye"),
            &format!("«{head}»\nThe rest is lost."),
            "-----BEGIN PUBLIC KEY-----\nTm90IGEga2V5LCBvbmx5IGEgdGVzdA\n-----END PUBLIC KEY-----",
        ],
    );
}

#[test]
fn a_label_makes_a_value_secret() {
    check(
        Kind::Secret,
        &[
            "DB_PASSWORD=«hunter2!»\nMy password is «Tr0ub4dor».",
            "{\"password\": \"«correct horse»\", \"apiKey\": \"«9f8e7d6c5b4a3210»\"}",
            "Authorization: Bearer «9f8e7d6c5b4a3210»",
            "postgres://app:«s3cret»@db.example.com/app",
            "The password is required. Password: ********, token = read_token(file2)",
            "password: ${DB_PASSWORD}, Bearer $SKEP_KEY, max_tokens: 100000000000000",
        ],
    );
}

#[test]
fn a_written_escape_hides_no_value() {
    check(Kind::CreditCard, &[r#"msg="card:\t«4111111111111111»""#, r"Hi\n«4111111111111111»\n12"]);
    check(Kind::PhoneNumber, &[r"Hi\n«202-555-0143»\r\n«202-555-0144»"]);
    check(Kind::Ssn, &[r"Hi\n«536-22-1234»\n"]);
    check(Kind::Iban, &[r"Hi\n«DE89370400440532013000»\nBye"]);
    check(Kind::EmailAddress, &[r"Hi\n«ann@example.com»\nBye"]);
    check(Kind::IpAddress, &[r"from\t«203.0.113.24»"]);
    check(Kind::Secret, &[r"Hi\n«AKIAIOSFODNN7EXAMPLE»\nBye", r"password=«ab\tcd12»"]);
}

#[test]
fn only_a_card_is_found_after_an_underscore() {
    check(Kind::CreditCard, &["cc_«4111111111111111».pdf", "scan_202-555-0143.pdf"]);
}

#[test]
fn a_labelled_phone_number_may_have_a_slash() {
    check(
        Kind::PhoneNumber,
        &[
            "Phone: «0171/1234567»\n12 guests",
            "Tel.: «030/12345678», «030/12345679»",
            "Tel. «089 / 123 456 78»",
            "Tel. «555 0143» / «555 0144»",
            "Phone: 01/02/2024, Phone: 2023/2024, Phone: 2024/05/17, file 0171/123456",
        ],
    );
}

#[test]
fn a_header_labels_its_column_in_all_rows() {
    for sign in [",", "\t", ";", " | "] {
        let rows = "Zoë Montgomery,«536221236»,536221237\n".repeat(5);
        let table = format!("name,ssn,customer account of the person in the ledger\n{rows}");
        check(Kind::Ssn, &[&format!("{}\nAnn,536221238", table.replace(',', sign))]);
    }
    check(
        Kind::PhoneNumber,
        &["name,phone,n\nAnn,,1\n\"Lee, Bo\",«5550143»,2", "a,mobile users\n1,5550143"],
    );
}

#[test]
fn a_plain_word_that_ends_a_setting_is_a_password() {
    check(
        Kind::Secret,
        &[
            "DB_PASSWORD=«correcthorsebattery»\npassword: «sunshine»",
            "password: required\nPassword: choose a long one\nPassword:\nContinue",
        ],
    );
}

#[test]
fn passwords_in_options_of_commands_are_found() {
    check(
        Kind::Secret,
        &[
            "curl -u admin:«S3cr3tPw9» https://example.com",
            "mysql -u root -p«S3cr3tPw9»\nmysqldump -p'«two words»' shop",
            "mysql -P3306 -p shop\ndocker run -u 1000:1000 -p8080:80\ncurl -u admin:$PASSWORD",
        ],
    );
}

#[test]
fn encoded_mail_addresses_are_found_whole() {
    check(
        Kind::EmailAddress,
        &["/?to=«ann%40example.com»&n=1", "«ann&#64;example.com»", r"«john\_doe@example.com»"],
    );
}

#[test]
fn a_number_in_the_path_of_a_url_is_no_phone_number() {
    check(
        Kind::PhoneNumber,
        &["https://example.com/messages/6796789594", "https://example.com/a?phone=«2025550143»"],
    );
}

#[test]
fn a_quoted_password_ends_at_its_own_quotation_mark() {
    check(
        Kind::Secret,
        &[
            r#"{\"password\":\"«Xk29pqLm»\",\"user\":\"root\"}"#,
            r#"{\\\"password\\\": \\\"«Xk29pqLm»\\\"}"#,
            r#"{"password": "«ab\"cd12ef»", "pwd": "«abc123\\»"}"#,
            r#"{\"password\":\"\",\"user\":\"root1234\"}"#,
        ],
    );
}

#[test]
fn a_password_ends_before_the_next_setting() {
    check(
        Kind::Secret,
        &[
            r"password=«Xk29!pq»\nmode=fast\nport=80",
            r"password=\nmode=fast\nport=80",
            "pwd=«Xk29;pqLm»",
            "Pwd=«Xk29pqLm»;User Id=sa;Pwd=;Port=5432",
        ],
    );
}

#[test]
fn a_header_labels_a_column_of_passwords() {
    check(
        Kind::Secret,
        &[
            "user,password\nroot,«Xk29!pqLm»\r\nann,\"«two, words»\"\nbob,********",
            "name;Ort;Passwort\nx;Ulm;«Geheim123!»",
            "| user | password |\n|---|---|\n| root | `«Xk29!pqLm»` |\n| ann | not needed |",
            "| name | type |\n|---|---|\n| password | text |\n| sha256sum | text |",
            "Enter the name, password\nand address, then continue",
            "connect(user,password,\nserver,timeout2,",
        ],
    );
}

#[test]
fn a_password_may_follow_its_name_without_a_sign() {
    check(
        Kind::Secret,
        &[
            "login --password «Xk29pqLm» --api-key «9f8e7d6c5b4a3210»",
            "CREATE USER x WITH PASSWORD '«Xk29pqLm»'; CREATE USER y IDENTIFIED BY '«sunshine»'",
            "machine h login bob password «Xk29pqLm»",
            "--password PASSWORD, --password --port=80, --no-password backup1.sql",
            "The password must have eight characters. Hash the password sha256 style.",
        ],
    );
}

#[test]
fn an_element_labels_its_content() {
    check(
        Kind::Secret,
        &[
            "<password>«Xk29pqLm»</password>",
            "<password>string</password> Use <password> twice2<br>",
        ],
    );
}

#[test]
fn a_password_may_have_several_words() {
    check(
        Kind::Secret,
        &[
            "password: «correct horse battery9»",
            "user: root\npassword: «two words»",
            "user: root\npassword: at least 8 characters",
            "Password: salted sha256",
            "passwd: files systemd\ngroup: files",
        ],
    );
}

#[test]
fn a_password_may_have_a_chinese_label() {
    check(Kind::Secret, &["密码：«Abc12345!»", "密码：至少8个字符"]);
}

#[test]
fn a_password_in_a_url_may_have_a_slash() {
    check(
        Kind::Secret,
        &[
            "mysql://root:«p@ss/w0rd»@db/x",
            "mysql://root:«pa/ss»@db/x",
            "https://ann:«pa%2Fss»@example.com",
            "https://ann:«s3cret»@example.com/a@b http://host:8080/a@b http://host:port/a@b",
        ],
    );
}

#[test]
fn an_international_number_with_a_slash_needs_no_label() {
    check(
        Kind::PhoneNumber,
        &["Reach me at «+49 30/1234567»", "«+49 (0)30 / 12 34 56 7»", "x = y +1024/1000000"],
    );
}

#[test]
fn a_table_goes_on_after_a_quoted_line_break_and_a_blank_line() {
    check(
        Kind::Ssn,
        &[
            "\"note\",\"ssn\"\n\"two\n\"\"long\"\"\nlines\",\"«536221235»\"\n5\" disk of the old kind in a box,«536221236»",
            "id,ssn,note\n1,«536221234»,\n\n2,«536221235»,a long remark on the row\n4,«536221237»,",
            "id,ssn,note\n1,«536221234»,a long remark on the first row\n\nid,lot,note\n2,536221235,",
        ],
    );
}

#[test]
fn percent_encoding_hides_no_value() {
    check(Kind::EmailAddress, &["«ann%40firma%2Ede», é%20«ann%2540firma.de»", "logo%402x.png"]);
    check(Kind::PhoneNumber, &["?phone=«%2B49301234567»", "/Report%202024%2005%2017"]);
    check(Kind::CreditCard, &["card=«4539%201488%200343%206467»", "5%«4539148803436467»"]);
}

#[test]
fn places_are_bytes_of_the_original() {
    check(Kind::CreditCard, &["Größe 語 «４１１１ 1111\u{200b} 1111  111１» é"]);
}

#[test]
fn every_occurrence_in_a_long_list_is_found() {
    let text: String = (0..500).map(|n| format!("p{n}@club.example\n202-555-{n:04}\n")).collect();
    assert_eq!(find_all(&text).len(), 1000);
}

#[test]
fn long_runs_of_near_misses_are_read_to_their_end() {
    for piece in [
        "1 ",
        "(1",
        "a@",
        "eyj-",
        "sk-",
        "token=",
        "a:",
        "://",
        "-----begin ",
        "de12 ",
        "%25",
        "ssn\",\"\n\nx\",\"\n",
        "ssn,\"\n",
        "pwd=a;",
        "<pwd>",
        "pwd:\\",
    ] {
        let text = format!("{} then anna@example.com", piece.repeat(20_000));
        let last = find_all(&text).pop().map(|found| &text[found.bytes]);
        assert_eq!(last, Some("anna@example.com"), "{piece}");
    }
}

proptest! {
    #[test]
    fn places_ascend_and_lie_between_characters(
        text in "(tel|card|password|sk-|://|eyj|a\\.de|-----begin private key|[0-9]{1,4}|%40|--|[-+(). :=@'\"\n,;<>/\\\\]|[é語ø½\u{200b}]){0,60}",
    ) {
        let all = find_all(&text);
        prop_assert!(all.is_sorted_by_key(|found| found.bytes.start));
        for found in all {
            prop_assert!(text.get(found.bytes).is_some_and(|part| !part.is_empty()));
        }
    }
}
