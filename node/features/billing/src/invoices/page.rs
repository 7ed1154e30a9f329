//! An invoice as a page that can be printed and sent. It has no script and loads nothing. Invariant: the first table is
//! the invoice at its closing, and all that has happened since is in the second.

use api::billing::{Invoice, InvoiceLine, Party};
use axum::http::header::CONTENT_SECURITY_POLICY;
use axum::response::{Html, IntoResponse as _, Response};
use protocol::billing::Item;
use protocol::billing::terms::{amount, decimals};
use protocol::prices::CENT_MICROS;

const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; sandbox";
const STYLE: &str = "body{font:15px/1.4 sans-serif;max-width:46em;margin:3em auto;padding:0 1em}\
    h2{font-size:1em;margin:2em 0 .3em}p{white-space:pre-line;overflow-wrap:anywhere;margin:.3em 0}\
    mark{background:none;color:#a00;border:2px solid;padding:0 .3em}\
    dl{display:grid;grid-template-columns:9em 1fr}dd{margin:0}\
    div{display:flex;gap:2em;margin-bottom:2em}section{flex:1}footer{margin-top:3em}\
    table{width:100%;border-collapse:collapse}tr{break-inside:avoid}\
    th,td{padding:.4em;border-bottom:1px solid #ccc;text-align:right;vertical-align:top}\
    th:first-child,td:first-child{text-align:left}";

pub(super) fn of(invoice: &Invoice) -> Response {
    ([(CONTENT_SECURITY_POLICY, POLICY)], Html(html(invoice))).into_response()
}

fn html(invoice: &Invoice) -> String {
    let title = format!("Invoice {}", invoice.number.as_ref().unwrap_or(&invoice.period));
    let mark = match invoice.status.as_str() {
        "void" => " <mark>Void</mark>",
        "draft" => " <mark>Draft</mark>",
        _ => "",
    };
    format!(
        "<!doctype html><html lang=en><meta charset=utf-8>\
         <meta name=viewport content=\"width=device-width\"><title>{title}</title><style>{STYLE}</style>\
         <main><h1>{title}{mark}</h1><dl>{facts}</dl><div>{seller}{buyer}</div>{charges}<p>{tax_note}</p>\
         {settlement}</main><footer><p>{footer}</p></footer></html>",
        facts = facts(invoice),
        seller = party("From", &invoice.seller),
        buyer = party("Bill to", &invoice.buyer),
        charges = charges(invoice),
        tax_note = escaped(&invoice.tax_note),
        settlement = settlement(invoice),
        footer = escaped(&invoice.footer),
    )
}

fn facts(invoice: &Invoice) -> String {
    let span = format!("{} to {} UTC", minute(&invoice.starts_at), minute(&invoice.ends_at));
    let fact = |name: &str, value: Option<&str>| {
        value.map(|it| format!("<dt>{name}<dd>{}", escaped(it))).unwrap_or_default()
    };
    [
        fact("Date of issue", invoice.issued_at.as_deref().map(date).as_deref()),
        fact("Due date", invoice.due_at.as_deref().map(date).as_deref()),
        fact("Period", Some(&format!("{}, {span}", invoice.period))),
        fact("Plan", invoice.plan.as_deref()),
        fact("ID", Some(&invoice.id)),
    ]
    .concat()
}

fn party(heading: &str, party: &Party) -> String {
    if *party == Party::default() {
        return String::new();
    }
    let tax_id =
        if party.tax_id.is_empty() { String::new() } else { format!("Tax ID: {}", party.tax_id) };
    let lines = [&party.name, &party.address, &party.email, &tax_id];
    let lines: Vec<_> =
        lines.into_iter().filter(|it| !it.is_empty()).map(|it| escaped(it)).collect();
    format!("<section><h2>{heading}</h2><p>{}</p></section>", lines.join("\n"))
}

fn charges(invoice: &Invoice) -> String {
    let currency = &invoice.total.currency;
    let sum = |name: &str, sign: &str, minor: u64| {
        format!("<tr><td colspan=3>{name}<td>{sign}{}", amount(minor, currency))
    };
    let mut rows: String = invoice.lines.iter().map(|it| line(it, invoice)).collect();
    rows += &sum("Subtotal", "", invoice.subtotal_minor);
    if invoice.tax_percent > 0.0 || !invoice.tax_note.is_empty() {
        rows += &sum(&format!("Tax {}%", invoice.tax_percent), "", invoice.tax_minor);
    }
    if invoice.credit_minor > 0 {
        rows += &sum("Credits", "-", invoice.credit_minor);
    }
    format!(
        "<table><tr><th>Item<th>Unit price<th>Quantity<th>{currency}{rows}\
         <tr><th colspan=3>Total<th>{}</table>",
        amount(invoice.total.amount_minor, currency),
    )
}

fn line(line: &InvoiceLine, invoice: &Invoice) -> String {
    let currency = &invoice.total.currency;
    let mut own: Vec<_> = invoice.unit_prices.iter().filter(|it| it.meter == line.meter).collect();
    // Included units come first, and tiers mostly fall.
    own.sort_by_key(|it| (it.unit_micros > 0, std::cmp::Reverse(it.unit_micros)));
    let is_base = line.meter == Item::Base.name();
    let mut prices = Vec::new();
    for price in own {
        let part = if price.quantity == line.quantity {
            String::new()
        } else {
            format!("{} at ", price.quantity)
        };
        let per = if is_base { " a month" } else { "" };
        let average = if price.average { " on average" } else { "" };
        prices.push(format!("{part}{}{per}{average}", unit_price(price.unit_micros, currency)));
    }
    format!(
        "<tr><td>{}<td>{}<td>{}<td>{}",
        if is_base { "base fee, days".to_owned() } else { line.meter.replace('_', " ") },
        prices.join("<br>"),
        line.quantity,
        amount(line.amount_minor, currency),
    )
}

/// It begins before the credits, because the sums that settle an invoice include them.
fn settlement(invoice: &Invoice) -> String {
    match invoice.status.as_str() {
        "draft" => return String::new(),
        "void" => return "<p>This invoice is void. Nothing is due.</p>".to_owned(),
        _ => {}
    }
    let currency = &invoice.total.currency;
    let less = |name: &str, minor: u64| match minor {
        0 => String::new(),
        _ => format!("<tr><td>{name}<td>-{}", amount(minor, currency)),
    };
    let settled = invoice.paid_at.as_deref().map(|at| format!("<p>Settled on {}.</p>", date(at)));
    format!(
        "<h2>Payments and credit notes</h2><table><tr><td>Invoiced before credits<td>{}{}{}{}\
         <tr><th>Amount due, {currency}<th>{}</table>{}",
        amount(invoice.subtotal_minor + invoice.tax_minor, currency),
        less("Payments and prepaid credits", invoice.paid_minor),
        less("Credit notes and granted credits", invoice.granted_minor),
        less("Credit notes for refunds", invoice.refunded_minor),
        amount(invoice.due_minor, currency),
        settled.unwrap_or_default(),
    )
}

/// A micro is a 10,000th of the smallest unit, whether that is a cent or a yen.
fn unit_price(micros: u64, currency: &str) -> String {
    let whole = amount(micros / CENT_MICROS, currency);
    let fraction = format!("{:04}", micros % CENT_MICROS);
    let fraction = fraction.trim_end_matches('0');
    let point = if decimals(currency) == 0 && !fraction.is_empty() { "." } else { "" };
    format!("{whole}{point}{fraction}")
}

fn date(time: &str) -> String {
    format!("{} (UTC)", time.split_once('T').map_or(time, |(date, _)| date))
}

fn minute(time: &str) -> String {
    time.rsplit_once(':').map_or(time, |(minute, _)| minute).replace('T', " ")
}

/// For the text of an element. No value stands in an attribute.
fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_price_keeps_its_digits_in_cents_and_in_yen() {
        let prices = |currency| [0, 1, 15_000, 49_000_000].map(|it| unit_price(it, currency));
        assert_eq!(prices("USD"), ["0.00", "0.000001", "0.015", "49.00"]);
        assert_eq!(prices("JPY"), ["0", "0.0001", "1.5", "4900"]);
    }
}
