//! Writes blocks as Markdown. It escapes only text that would become HTML, a link or another kind of block.

use crate::{Block, Kind, Structure};

impl Structure {
    /// The text as Markdown.
    #[must_use]
    pub fn markdown(&self, text: &str) -> String {
        if self.is_markdown {
            return text.to_owned();
        }
        let parts = self.parts(text, true);
        let mut markdown = String::new();
        let mut is_in_list = false;
        for (kind, part) in parts {
            let is_item = matches!(kind, Kind::Item(_));
            if !markdown.is_empty() {
                markdown.push_str(if is_in_list && is_item { "\n" } else { "\n\n" });
            }
            markdown.push_str(&part);
            is_in_list = is_item;
        }
        markdown
    }

    /// Each whole paragraph and each table, as Markdown or as it is. Markdown leaves out the running heads of pages.
    #[must_use]
    pub fn parts(&self, text: &str, as_markdown: bool) -> Vec<(Kind, String)> {
        let is_first =
            |&at: &usize| !self.continues_line(text, at) && !self.continues_table(text, at);
        let firsts: Vec<usize> = (0..self.blocks.len()).filter(is_first).collect();
        let ends = firsts.iter().copied().skip(1).chain([self.blocks.len()]);
        let mut parts = Vec::new();
        for (&first, end) in firsts.iter().zip(ends) {
            let group = &self.blocks[first..end];
            let Block { kind, place, .. } = &group[0];
            let own = &text[group[0].bytes.start..group[group.len() - 1].bytes.end];
            let part = match *kind {
                _ if !as_markdown || self.is_markdown => own.to_owned(),
                Kind::Margin if place.is_some() => continue,
                Kind::Paragraph | Kind::Margin => escaped(own.trim()),
                Kind::Heading(level) => {
                    let signs = "#".repeat(level.clamp(1, 6).into());
                    format!("{signs} {}", escaped(&own.trim().replace('\n', " ")))
                }
                Kind::Item(_) => item(own.trim()),
                Kind::Row => table(own),
                Kind::Quote => format!("> {}", escaped(own.trim()).replace('\n', "\n> ")),
                Kind::Code => fenced(own),
            };
            parts.push((*kind, part));
        }
        parts
    }
}

/// Markdown counts numbered items anew, so the number of a clause stays text after a bullet.
fn item(text: &str) -> String {
    let Some((label, body)) = text.split_once([' ', '\t']) else { return escaped(text) };
    let body = escaped(body.trim_start()).replace('\n', "\n  ");
    let digits = label.trim_end_matches(['.', ')']);
    match label.chars().count() {
        1 => format!("- {body}"),
        _ if digits.parse::<u32>().is_ok() => {
            format!("- {digits}\\{} {body}", &label[digits.len()..])
        }
        _ => format!("- {} {body}", escaped(label)),
    }
}

fn table(rows: &str) -> String {
    let cell = |cell: &str| escaped(cell.trim()).replace('|', "\\|");
    let mut rows: Vec<Vec<String>> =
        rows.lines().map(|row| row.split('\t').map(cell).collect()).collect();
    let columns = rows.iter().map(Vec::len).max().unwrap_or(0);
    rows.insert(rows.len().min(1), vec!["---".to_owned(); columns]);
    rows[0].resize(columns, String::new());
    rows.iter().map(|row| format!("| {} |", row.join(" | "))).collect::<Vec<_>>().join("\n")
}

fn fenced(code: &str) -> String {
    let longest = code.split(|sign| sign != '`').map(str::len).max().unwrap_or(0);
    let fence = "`".repeat(longest.max(2) + 1);
    format!("{fence}\n{code}\n{fence}")
}

fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    let mut last = '\n';
    for (at, sign) in text.char_indices() {
        // Two tildes mark struck text, and a third one would begin a block of code.
        let is_fence = last == '\n' && text[at..].starts_with("~~~");
        if is_fence
            || matches!((last, sign), (_, '<' | '`' | '\\') | (']', '(' | ':') | ('\n', '#' | '>'))
        {
            escaped.push('\\');
        }
        escaped.push(sign);
        if last != '\n' || !matches!(sign, ' ' | '\t') {
            last = sign;
        }
    }
    escaped
}
