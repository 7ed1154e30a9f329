//! The cause of a failure at a backup location or a key service, in words that an operator can act on.
//!
//! The libraries wrap the cause in errors that name their own types and repeat the path or the URL.

use std::error::Error;
use std::io::{self, ErrorKind};

use rustls::CertificateError;

/// The innermost cause of an error, in plain words.
pub fn plain(error: &(dyn Error + 'static)) -> String {
    let mut cause = error;
    while let Some(deeper) = inside(cause) {
        cause = deeper;
    }
    if let Some(error) = cause.downcast_ref::<io::Error>() {
        return of_system(error);
    }
    if let Some(error) = cause.downcast_ref::<rustls::Error>() {
        return of_tls(error).to_owned();
    }
    cause.to_string()
}

/// `source` of an I/O error skips the error that it wraps.
fn inside<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a (dyn Error + 'static)> {
    match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
        Some(wrapped) => Some(wrapped),
        None => error.source(),
    }
}

fn of_system(error: &io::Error) -> String {
    if error.kind() == ErrorKind::NotADirectory {
        return "a part of the path is a file, not a directory".to_owned();
    }
    let text = error.to_string().to_lowercase();
    if text.starts_with("failed to lookup address") {
        return "the host name is not known".to_owned();
    }
    text.split(" (os error").next().unwrap_or_default().to_owned()
}

fn of_tls(error: &rustls::Error) -> &'static str {
    if let rustls::Error::InvalidCertificate(why) = error {
        return of_certificate(why);
    }
    if matches!(error, rustls::Error::InvalidMessage(_)) {
        return "the port does not use TLS";
    }
    "the TLS handshake failed"
}

fn of_certificate(why: &CertificateError) -> &'static str {
    use CertificateError::{Expired, ExpiredContext, NotValidForName, NotValidForNameContext};
    if *why == CertificateError::UnknownIssuer {
        return "its certificate is signed by an unknown authority: name it with SSL_CERT_FILE";
    }
    if matches!(why, Expired | ExpiredContext { .. }) {
        return "its certificate has expired";
    }
    if matches!(why, NotValidForName | NotValidForNameContext { .. }) {
        return "its certificate is for another host name";
    }
    "its certificate is not valid"
}

#[cfg(test)]
mod tests {
    use object_store::local::LocalFileSystem;

    use super::*;

    #[test]
    fn a_missing_directory_is_reported_without_the_words_of_the_library() {
        let dir = tempfile::tempdir().unwrap();
        let error = LocalFileSystem::new_with_prefix(dir.path().join("absent")).unwrap_err();
        assert_eq!(plain(&error), "no such file or directory");
    }

    #[test]
    fn a_tls_error_is_found_inside_two_io_errors() {
        let tls = rustls::Error::InvalidCertificate(CertificateError::Expired);
        let error = io::Error::other(io::Error::other(tls));
        assert_eq!(plain(&error), "its certificate has expired");
    }
}
