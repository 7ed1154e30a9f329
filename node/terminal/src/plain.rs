//! Plain words for the errors of the operating system and of libraries.
//!
//! The rewording works on texts, because many errors arrive as text: from a node, or from a process that reads files.

use std::io::{self, ErrorKind};

const OS_ERROR: &str = " (os error ";

/// The start of a library's message, and the words that replace it and the rest of its line.
const PHRASES: [(&str, &str); 21] = [
    ("failed to lookup address information", "the host name is not known"),
    ("invalid socket address", "an address must be HOST:PORT"),
    ("invalid port value", "a port must be a number up to 65535"),
    ("received corrupt message", "the port does not use TLS"),
    ("invalid HTTP version parsed", "the port does not use plain HTTP"),
    ("URL scheme is not allowed", "a URL must begin with http:// or https://"),
    ("invalid exporter configuration", "must be a URL such as http://HOST:4318"),
    ("peer closed connection without sending TLS", "the connection was closed"),
    ("connection closed before message completed", "the connection was closed"),
    ("tls handshake eof", "the connection was closed during the TLS handshake"),
    ("received fatal alert: CertificateRequired", "it needs a client certificate"),
    ("received fatal alert: UnknownCA", "it does not trust the client certificate"),
    ("received fatal alert: CertificateExpired", "the client certificate has expired"),
    ("received fatal alert", "it refused the TLS handshake"),
    (
        "invalid peer certificate: UnknownIssuer",
        "its certificate is signed by an unknown authority",
    ),
    ("invalid peer certificate: BadSignature", "its certificate is signed by an unknown authority"),
    ("invalid peer certificate: certificate expired", "its certificate has expired"),
    ("invalid peer certificate: certificate not valid for", "its certificate is for another host"),
    ("invalid peer certificate: BadEncoding", "the certificate is damaged"),
    ("invalid peer certificate", "the certificate is not valid"),
    ("missing section end marker", "the PEM text is cut off before its END line"),
];

/// A message in which the words of the operating system and of libraries are replaced.
pub fn plain(message: &str) -> String {
    let message = without_system_errors(message);
    let lines: Vec<_> = message.split('\n').map(without_library_errors).collect();
    lines.join("\n")
}

fn without_library_errors(line: &str) -> String {
    for (phrase, words) in PHRASES {
        if let Some((before, _)) = line.split_once(phrase) {
            return format!("{before}{words}");
        }
    }
    line.to_owned()
}

fn without_system_errors(message: &str) -> String {
    let mut text = String::new();
    let mut rest = message;
    while let Some((before, after)) = rest.split_once(OS_ERROR) {
        let Some((number, later)) = after.split_once(')') else { break };
        let Ok(number) = number.parse() else { break };
        let error = io::Error::from_raw_os_error(number);
        let original = error.to_string();
        let original = original.split(OS_ERROR).next().unwrap_or_default();
        match before.strip_suffix(original) {
            Some(context) => text.extend([context, &words_for(error.kind(), original)]),
            // A node on another system has other texts for its numbers.
            None => text.push_str(before),
        }
        rest = later;
    }
    text + rest
}

fn words_for(kind: ErrorKind, original: &str) -> String {
    const WORDS: [(ErrorKind, &str); 10] = [
        (ErrorKind::AlreadyExists, "a file of this name is in the way"),
        (ErrorKind::NotADirectory, "a part of the path is a file, not a directory"),
        (ErrorKind::IsADirectory, "is a directory, not a file"),
        (ErrorKind::ReadOnlyFilesystem, "the disk is mounted read-only"),
        (ErrorKind::StorageFull, "the disk is full"),
        (ErrorKind::AddrInUse, "another program uses this port"),
        (ErrorKind::AddrNotAvailable, "this machine does not have this address"),
        (ErrorKind::ConnectionRefused, "no program listens on this port"),
        (ErrorKind::ConnectionReset, "the other side closed the connection"),
        (ErrorKind::HostUnreachable, "the host cannot be reached"),
    ];
    let known = WORDS.iter().find(|(known, _)| *known == kind);
    known.map_or_else(|| original.to_lowercase(), |(_, words)| (*words).to_owned())
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, ToSocketAddrs as _};

    use rustls::{AlertDescription, CertificateError, InvalidMessage};

    use super::*;

    #[test]
    fn every_system_error_of_a_message_is_reworded_in_its_place() {
        let dir = tempfile::tempdir().unwrap();
        let missing = std::fs::read(dir.path().join("a")).unwrap_err();
        let folder = std::fs::read(dir.path()).unwrap_err();
        assert_eq!(
            plain(&format!("a: {missing}; b: {folder} (500 internal)")),
            "a: no such file or directory; b: is a directory, not a file (500 internal)"
        );
    }

    #[test]
    fn errors_of_ports_and_addresses_are_reworded() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let error = TcpListener::bind(taken.local_addr().unwrap()).unwrap_err();
        assert_eq!(plain(&error.to_string()), "another program uses this port");
        let error = "127.0.0.1".to_socket_addrs().unwrap_err();
        assert_eq!(plain(&error.to_string()), "an address must be HOST:PORT");
    }

    #[test]
    fn the_phrases_are_those_of_the_tls_library() {
        let cases: [(rustls::Error, &str); 3] = [
            (InvalidMessage::InvalidContentType.into(), "the port does not use TLS"),
            (
                CertificateError::UnknownIssuer.into(),
                "its certificate is signed by an unknown authority",
            ),
            (
                rustls::Error::AlertReceived(AlertDescription::CertificateRequired),
                "it needs a client certificate",
            ),
        ];
        for (error, words) in cases {
            assert_eq!(plain(&format!("n1: {error}")), format!("n1: {words}"));
        }
    }

    #[test]
    fn other_texts_stay_as_they_are() {
        for text in ["Is a directory.txt: not text", "a (os error x).txt\nb", "a (os error "] {
            assert_eq!(plain(text), text);
        }
    }
}
