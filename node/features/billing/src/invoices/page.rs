//! An invoice as a page for printing. It has no script and loads nothing.

use std::fmt::Write as _;

use api::billing::Invoice;
use axum::http::header::CONTENT_SECURITY_POLICY;
use axum::response::{Html, IntoResponse as _, Response};

const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; sandbox";
const STYLE: &str = "body{font:16px sans-serif;max-width:40em;margin:3em auto}\
    table{width:100%;border-collapse:collapse}th,td{padding:.4em;border-bottom:1px solid #ccc;text-align:right}\
    th:first-child,td:first-child{text-align:left}";

pub(super) fn of(tenant: &str, invoice: &Invoice) -> Response {
    ([(CONTENT_SECURITY_POLICY, POLICY)], Html(html(tenant, invoice))).into_response()
}

fn html(tenant: &str, invoice: &Invoice) -> String {
    let Invoice { id, period, starts_at, ends_at, status, total, .. } = invoice;
    let tenant = tenant.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    let mut rows = String::new();
    for line in &invoice.lines {
        let amount = dollars(line.amount_minor);
        let _ = write!(rows, "<tr><td>{}<td>{}<td>{amount}", line.meter, line.quantity);
    }
    if invoice.credit_minor > 0 {
        let _ = write!(rows, "<tr><td>credits<td><td>-{}", dollars(invoice.credit_minor));
    }
    format!(
        "<!doctype html><html lang=en><meta charset=utf-8><title>Invoice {period}</title><style>{STYLE}</style>\
         <h1>Invoice {period}</h1><p>{tenant}<p>{id}, {status}<br>From {starts_at} to {ends_at}\
         <table><tr><th>Meter<th>Quantity<th>{}{rows}<tr><th>Total<td><th>{}</table></html>",
        total.currency,
        dollars(total.amount_minor),
    )
}

fn dollars(cents: u64) -> String {
    format!("{}.{:02}", cents / 100, cents % 100)
}
