//! Calendars (iCalendar) and contacts (vCard), which fold long lines and escape line breaks.

use crate::content::Content;

pub(crate) fn begins(head: &str) -> bool {
    let first = head.trim_start().lines().next().unwrap_or_default().trim_end();
    ["BEGIN:VCALENDAR", "BEGIN:VCARD"].iter().any(|mark| first.eq_ignore_ascii_case(mark))
}

pub(crate) fn content(text: &str) -> Content {
    let mut content = Content::default();
    let mut body = String::new();
    let mut folded = String::new();
    let mut lines = text.lines().peekable();
    while let Some(first) = lines.next() {
        let mut line = first.to_owned();
        let mut written = first.to_owned();
        while let Some(next) = lines.next_if(|next| next.starts_with([' ', '\t'])) {
            line.push_str(&next[1..]);
            written.extend(["\n", next]);
        }
        // A model may get the file as it is written, where a fold separates two words.
        if written.len() > line.len() {
            folded.extend([&written, "\n"]);
        }
        let head = line.split(':').next().unwrap_or_default().to_ascii_uppercase();
        if let Some((name, parameters)) = head.split_once(';')
            && ["ENCODING=B", "BASE64", "QUOTED-PRINTABLE"].iter().any(|it| parameters.contains(it))
        {
            content.leave_out(format_args!("property {name}"), "its value is encoded");
        }
        push_unescaped(&line, &mut body);
        body.push('\n');
    }
    content.show("body", body.trim_end().to_owned());
    content.hide("folded lines", folded.trim_end().to_owned());
    content
}

fn push_unescaped(line: &str, text: &mut String) {
    let mut rest = line.chars().peekable();
    while let Some(next) = rest.next() {
        text.push(match rest.next_if(|after| next == '\\' && "nN,;:\\".contains(*after)) {
            Some('n' | 'N') => '\n',
            escaped => escaped.unwrap_or(next),
        });
    }
}
