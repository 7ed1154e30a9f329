//! Tests of loading settings: the precedence of sources, and the errors for invalid keys and values.

use super::*;

fn pairs(all: &[(&str, &str)]) -> Vec<(String, String)> {
    all.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

#[test]
fn later_sources_win() {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    std::io::Write::write_all(&mut file, b"[inference]\nslots = 1\ndelay_ms = 1\n").unwrap();
    let sources = Sources {
        file: Some(file.path()),
        environment: pairs(&[("SKEP_INFERENCE_SLOTS", "2"), ("SKEP_ENGINE_DELAY_MS", "3")]),
        flags: pairs(&[("inference.delay_ms", "4")]),
        ..Sources::default()
    };
    let config = load(&sources).unwrap();
    assert_eq!((config.inference.slots, config.inference.delay_ms), (2, 4));
}

#[test]
fn a_misspelt_key_is_refused_with_the_nearest_name() {
    let misspelt = |environment, flags| {
        let sources = Sources { environment, flags, ..Sources::default() };
        load(&sources).unwrap_err().to_string()
    };
    let flag = misspelt(Vec::new(), pairs(&[("inference.slot", "1")]));
    assert_eq!(flag, "--set: unknown key inference.slot; did you mean inference.slots?");
    let variable = misspelt(pairs(&[("SKEP_HTTP_DRAIN", "1")]), Vec::new());
    assert!(variable.contains("did you mean http.shutdown_timeout_s?"), "{variable}");
    let value = misspelt(Vec::new(), pairs(&[("inference.slots", "many")]));
    assert_eq!(value, "--set: inference.slots must be a whole number");
}

#[test]
fn a_backup_location_is_a_path_or_a_bucket_and_mistakes_are_reported() {
    let parsed = |flags: &[(&str, &str)]| {
        let loaded = load(&Sources { flags: pairs(flags), ..Sources::default() });
        let place = |config: Config| config.backup.parsed_location.map(|place| place.to_string());
        loaded.map(place).map_err(|error| error.to_string())
    };
    let s3 = ("backup.location", "s3://backups/skep");
    assert_eq!(parsed(&[]), Ok(None));
    assert_eq!(parsed(&[("backup.location", "/mnt/b")]), Ok(Some("/mnt/b".to_owned())));
    assert_eq!(parsed(&[s3]), Ok(Some("s3://backups/skep".to_owned())));
    for (flags, wanted) in [
        (
            vec![("backup.location", "b")],
            "backup.location: must be an absolute path or s3://BUCKET/PREFIX",
        ),
        (vec![("backup.interval_s", "9")], "backup.interval_s needs backup.location"),
        (vec![s3, ("s3.timeout_s", "0")], "backup.location: s3.timeout_s must be 1 to 300"),
        (
            vec![s3, ("s3.endpoint", "http://127.0.0.1:9000")],
            "backup.location: s3.endpoint: http needs s3.plain_http, and a loopback address \
                 such as 127.0.0.1",
        ),
    ] {
        assert_eq!(parsed(&flags), Err(wanted.to_owned()));
    }
}

#[test]
fn a_cluster_has_16_to_256_shards() {
    let shards = |value: &str| {
        let loaded =
            load(&Sources { flags: pairs(&[("cluster.shards", value)]), ..Sources::default() });
        loaded.map(|config| config.cluster.shards).map_err(|error| error.to_string())
    };
    assert_eq!(["16", "256"].map(shards), [Ok(16), Ok(256)]);
    for wrong in ["15", "257"] {
        assert_eq!(shards(wrong), Err("cluster.shards must be 16 to 256".to_owned()));
    }
}

#[test]
fn a_section_may_have_sections() {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    let text = b"[http]\nconsole = false\n[http.tls]\ncertificate = \"a.pem\"\n";
    std::io::Write::write_all(&mut file, text).unwrap();
    let sources = Sources {
        file: Some(file.path()),
        environment: pairs(&[("SKEP_HTTP_TLS_PLAIN", "redirect")]),
        flags: pairs(&[("http.tls.client_auth", "optional")]),
        ..Sources::default()
    };
    let http = load(&sources).unwrap().http;
    assert_eq!((http.tls.certificate.as_str(), http.console), ("a.pem", false));
    assert_eq!(http.tls.plain, PlainHttp::Redirect);
    assert_eq!(http.tls.client_auth, ClientAuth::Optional);
    for (key, wanted) in [
        ("http.tls", "--set: unknown key http.tls; did you mean"),
        ("http.tls.keys", "did you mean http.tls.key?"),
        ("http.tls.key", "http.tls.key needs http.tls.certificate"),
    ] {
        let sources = Sources { flags: pairs(&[(key, "x")]), ..Sources::default() };
        let error = load(&sources).unwrap_err().to_string();
        assert!(error.contains(wanted), "{error}");
    }
}

#[test]
fn foreign_variables_are_ignored_and_named() {
    let environment = pairs(&[
        ("SKEP_KEY", "x"),
        ("PATH", "/bin"),
        ("SKEP_WHATEVER", "1"),
        ("SKEP_HTTP_SERVICE_HOST", "10.0.0.9"),
        ("SKEP_S3_PLAIN_HTTP", "yes"),
    ]);
    let config = load(&Sources { environment, ..Sources::default() }).unwrap();
    assert_eq!(config.remarks.ignored, ["SKEP_HTTP_SERVICE_HOST", "SKEP_WHATEVER"]);
    assert!(config.s3.plain_http);
}

#[test]
fn a_file_in_utf_16_is_read() {
    let text = "\u{feff}[inference]\r\nslots = 3\r\n".encode_utf16();
    let bytes: Vec<u8> = text.flat_map(u16::to_le_bytes).collect();
    let mut file = tempfile::NamedTempFile::new().unwrap();
    std::io::Write::write_all(&mut file, &bytes).unwrap();
    let config = load(&Sources { file: Some(file.path()), ..Sources::default() }).unwrap();
    assert_eq!(config.inference.slots, 3);
    assert_eq!(config.remarks.encoding.as_deref(), Some("UTF-16LE"));
}
