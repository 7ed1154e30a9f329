//! Tests that a TLS certificate is loaded only with its own private key.

use ::tests::certificates::Authority;

use super::*;

#[test]
fn a_certificate_is_used_only_with_its_own_key() {
    let authority = Authority::new("a").unwrap();
    let [one, other] = ["one", "other"].map(|name| authority.sign(name).unwrap());
    let (certificate, key) = one.split_at(one.find("-----BEGIN PRIVATE").unwrap());
    let foreign = &other[other.find("-----BEGIN PRIVATE").unwrap()..];
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    let load = |certificate: &str, key: &str, client_ca: Option<&str>| {
        std::fs::write(path("cert"), certificate).unwrap();
        std::fs::write(path("key"), key).unwrap();
        std::fs::write(path("ca"), client_ca.unwrap_or_default()).unwrap();
        let client_ca = client_ca.map(|_| path("ca"));
        let files = Files { certificate: path("cert"), key: path("key"), client_ca };
        let loaded = files.load().map(|_| ()).map_err(|error| error.to_string());
        loaded.map_err(|error| error.replace(&format!("{}/", directory.path().display()), ""))
    };
    assert_eq!(load(certificate, key, None), Ok(()));
    assert_eq!(load(&one, &one, Some(&authority.pem)), Ok(()));
    for (certificate, key, client_ca, wanted) in [
        (
            certificate,
            foreign,
            None,
            "the key in key belongs to another certificate than that in cert",
        ),
        ("", key, None, "cert has no certificate in PEM"),
        (key, key, None, "cert has no certificate in PEM"),
        (certificate, "", None, "key has no private key in PEM"),
        (certificate, certificate, None, "key has no private key in PEM"),
        (certificate, key, Some(""), "ca has no certificate in PEM"),
    ] {
        assert_eq!(load(certificate, key, client_ca), Err(wanted.to_owned()));
    }
    let cut = &certificate[..certificate.len() / 2];
    assert!(load(cut, key, None).unwrap_err().starts_with("cert"));
    std::fs::remove_file(path("key")).unwrap();
    let files = Files { certificate: path("cert"), key: path("key"), client_ca: None };
    assert!(matches!(files.load(), Err(CertificateError::Unreadable { .. })));
}
