//! The usual names of the fields of JSON events. A key is the path of a field in `snake_case`, so flat, dotted and
//! nested fields have the same one.

use super::draft::{NAME_BYTES_MAX, cut};
use crate::sources::event::Place;

/// Last words of numbers that name something.
const IDENTIFIERS: &[&str] = &[
    "id",
    "pid",
    "ppid",
    "tid",
    "uid",
    "gid",
    "port",
    "sport",
    "dport",
    "spt",
    "code",
    "status",
    "level",
    "severity",
    "priority",
    "facility",
    "version",
    "v",
    "protocol",
    "proto",
    "type",
    "asn",
    "vlan",
    "seq",
    "offset",
    "line",
    "lineno",
    "timestamp",
    "date",
    "qtype",
    "qclass",
    "rcode",
];
/// Words of the sizes and durations of a request.
const COSTS: &[&str] = &[
    "bytes", "size", "length", "len", "duration", "time", "latency", "elapsed", "ms", "overhead",
    "took", "sent", "count",
];
/// Words of fields that hold a client's input, whatever their parts are called.
const INPUTS: &[&str] = &["params", "param", "parameters", "body", "form", "input"];
/// Words of the headers of a request.
const HEADERS: &[&str] = &["agent", "useragent", "ua", "referer", "referrer", "headers"];
/// Words of fields in which a program describes its own work.
const DESCRIPTIONS: &[&str] = &[
    "message",
    "msg",
    "log",
    "error",
    "err",
    "exception",
    "stack",
    "stacktrace",
    "trace",
    "traceback",
    "backtrace",
    "command",
    "cmdline",
    "process",
    "exe",
    "executable",
    "cwd",
    "sql",
    "statement",
    "db",
    "caller",
    "logger",
    "reason",
    "systemd",
    "syslog",
    "kubernetes",
    "container",
    "alert",
    "original",
    "description",
];

/// The meaning of a field.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Time,
    Address,
    Forwarded,
    Port,
    Country,
    User,
    FailedLogins,
    Outcome,
    Category,
    AuthSuccess,
    Method,
    Status,
    Target,
    Query,
    Line,
    Program,
    Other,
}

pub(super) fn role(key: &str) -> Role {
    match key {
        "at" | "timestamp" | "time" | "ts" | "time_local" | "time_iso8601" | "start_utc"
        | "realtime_timestamp" => Role::Time,
        "src_ip"
        | "srcip"
        | "source_ip"
        | "source_address"
        | "client_ip"
        | "clientip"
        | "client_address"
        | "client_addr"
        | "client_host"
        | "remote_addr"
        | "remote_ip"
        | "remote_address"
        | "ip"
        | "ip_address"
        | "id_orig_h"
        | "request_remote_ip"
        | "request_client_ip"
        | "req_remote_address"
        | "http_request_remote_ip" => Role::Address,
        "x_forwarded_for"
        | "http_x_forwarded_for"
        | "forwarded_for"
        | "xff"
        | "http_xff"
        | "headers_x_forwarded_for"
        | "request_x_forwarded_for"
        | "request_headers_x_forwarded_for" => Role::Forwarded,
        "dst_port" | "dstport" | "dest_port" | "destination_port" | "dpt" | "id_resp_p" => {
            Role::Port
        }
        "country"
        | "country_code"
        | "geoip_country_code"
        | "source_geo_country_iso_code"
        | "client_geo_country_iso_code" => Role::Country,
        "user" | "username" | "user_name" | "remote_user" | "client_username" => Role::User,
        "failed_logins" => Role::FailedLogins,
        "event_outcome" | "outcome" | "result" => Role::Outcome,
        "event_category" | "event" | "event_type" | "event_action" | "action" => Role::Category,
        "auth_success" => Role::AuthSuccess,
        "method"
        | "request_method"
        | "http_method"
        | "http_request_method"
        | "http_http_method"
        | "req_method" => Role::Method,
        "status"
        | "status_code"
        | "http_status"
        | "http_status_code"
        | "response_status"
        | "response_code"
        | "http_response_status_code"
        | "http_request_status"
        | "downstream_status"
        | "res_status_code" => Role::Status,
        "url"
        | "uri"
        | "path"
        | "request"
        | "request_uri"
        | "request_url"
        | "request_path"
        | "url_original"
        | "url_full"
        | "url_path"
        | "http_url"
        | "http_path"
        | "req_url"
        | "http_request_request_url" => Role::Target,
        "query" | "query_string" | "args" | "url_query" => Role::Query,
        "message" | "msg" | "log" | "line" => Role::Line,
        "syslog_identifier" | "program" | "process_name" => Role::Program,
        _ => Role::Other,
    }
}

/// Whether a field wins against others of its role.
pub(super) fn is_preferred(key: &str) -> bool {
    matches!(key, "at" | "src_ip" | "dst_port" | "country" | "message" | "request_uri")
}

pub(super) fn check(name: &str) -> Result<(), &'static str> {
    if !(1..=NAME_BYTES_MAX).contains(&name.len()) || name.contains(char::is_control) {
        return Err("must have a name of 1 to 64 bytes without control characters");
    }
    Ok(())
}

/// The key of a field inside of the field with the key `parent`. Its length is bounded at any depth.
pub(super) fn key(parent: &str, name: &str) -> String {
    let mut key = String::with_capacity(NAME_BYTES_MAX);
    if !parent.is_empty() {
        key.extend([cut(parent, NAME_BYTES_MAX), "_"]);
    }
    let mut previous = '_';
    for next in cut(name, NAME_BYTES_MAX).trim_start_matches(['_', '@']).chars() {
        if next.is_ascii_uppercase() && previous.is_ascii_lowercase() {
            key.push('_');
        }
        key.push(if matches!(next, '.' | '-') { '_' } else { next.to_ascii_lowercase() });
        previous = next;
    }
    key
}

pub(super) fn is_identifier(key: &str) -> bool {
    key == "id_orig_p" || key.rsplit('_').next().is_some_and(|last| IDENTIFIERS.contains(&last))
}

pub(super) fn is_cost(key: &str) -> bool {
    has_word(key, COSTS)
}

/// The place of a text without a role.
pub(super) fn place(key: &str) -> Place {
    if key.split('_').next() == Some("payload") {
        Place::Payload
    } else if has_word(key, INPUTS) {
        Place::Value
    } else if has_word(key, HEADERS) {
        Place::Header
    } else if has_word(key, DESCRIPTIONS)
        || matches!(key, "source" | "source_file" | "code_file" | "file_path")
    {
        Place::Message
    } else {
        Place::Value
    }
}

fn has_word(key: &str, words: &[&str]) -> bool {
    key.split('_').any(|word| words.contains(&word))
}
