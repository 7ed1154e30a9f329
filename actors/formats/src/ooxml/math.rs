//! Formulas of Office on one line, such as `(a+b)/2`, `x^2` and `√(x+1)`.

use crate::xml::Element;

/// Structures whose line could melt with a letter or a digit next to it, as `1` and `1/2` would into `11/2`.
const SPACED: [&str; 9] =
    ["f", "func", "limLow", "limUpp", "nary", "rad", "sSub", "sSubSup", "sSup"];

/// The formula in an element.
pub(crate) fn linear(parent: Element<'_>) -> String {
    let mut line = String::new();
    let mut was_spaced = false;
    for element in parent.children() {
        let piece = piece(element);
        if piece.is_empty() {
            continue;
        }
        let name = element.name();
        let is_spaced = SPACED.contains(&name);
        let begins_with_number = piece.starts_with(char::is_numeric);
        let is_apart = was_spaced || is_spaced && (begins_with_number || !name.starts_with("sS"));
        if is_apart
            && line.ends_with(char::is_alphanumeric)
            && piece.starts_with(char::is_alphanumeric)
        {
            line.push(' ');
        }
        line.push_str(&piece);
        was_spaced = is_spaced;
    }
    line
}

fn piece(element: Element<'_>) -> String {
    let part = |name: &str| element.child(name).map(linear).unwrap_or_default();
    let index = |sign: &str, name: &str| match part(name) {
        text if text.is_empty() => text,
        text => format!("{sign}{}", grouped(text)),
    };
    let setting = |name: &str, default: &str| {
        let properties = element.children().find(|child| child.name().ends_with("Pr"));
        let value = properties.and_then(|found| found.child(name)?.attribute("val"));
        // A separator is repeated for each operand, so only one character of it counts.
        value.map_or_else(|| default.to_owned(), |value| value.chars().take(1).collect())
    };
    let each = |name: &str, separator: &str| {
        let parts = element.children().filter(|child| child.name() == name);
        parts.map(piece).collect::<Vec<_>>().join(separator)
    };
    match element.name() {
        "t" => element.take(),
        "del" | "moveFrom" => String::new(),
        "f" if has_no_bar(element) => format!("{}¦{}", grouped(part("num")), grouped(part("den"))),
        "f" => format!("{}/{}", grouped(part("num")), grouped(part("den"))),
        "sSub" | "sSup" | "sSubSup" => grouped(part("e")) + &index("_", "sub") + &index("^", "sup"),
        "sPre" => format!("{}{} {}", index("_", "sub"), index("^", "sup"), part("e")),
        "limLow" => part("e") + &index("_", "lim"),
        "limUpp" => part("e") + &index("^", "lim"),
        "rad" => match part("deg") {
            degree if degree.is_empty() => format!("√{}", grouped(part("e"))),
            degree => format!("({})^(1/{})", part("e"), grouped(degree)),
        },
        "nary" => format!(
            "{}{}{} {}",
            setting("chr", "∫"),
            index("_", "sub"),
            index("^", "sup"),
            part("e")
        ),
        "func" => match part("e") {
            argument if argument.starts_with('(') => part("fName") + &argument,
            argument => format!("{}({argument})", part("fName")),
        },
        "d" => {
            setting("begChr", "(") + &each("e", &setting("sepChr", "|")) + &setting("endChr", ")")
        }
        "acc" => grouped(part("e")) + &setting("chr", "\u{302}"),
        "bar" => grouped(part("e")) + "\u{305}",
        "m" => format!("[{}]", each("mr", "; ")),
        "mr" => each("e", ", "),
        "eqArr" => each("e", "; "),
        _ => linear(element),
    }
}

/// Whether a fraction is a stack, as in a binomial coefficient.
fn has_no_bar(fraction: Element<'_>) -> bool {
    let kind = fraction.child("fPr").and_then(|properties| properties.child("type"));
    kind.is_some_and(|kind| kind.has("val", "noBar"))
}

/// Puts an operand into parentheses, unless it is one number, one character or in parentheses already.
fn grouped(operand: String) -> String {
    let is_number = operand.chars().all(|next| next.is_ascii_digit() || next == '.');
    if is_number || operand.chars().nth(1).is_none() || is_enclosed(&operand) {
        return operand;
    }
    format!("({operand})")
}

fn is_enclosed(operand: &str) -> bool {
    let mut depth = 0;
    let end = operand.bytes().position(|byte| {
        depth += i32::from(byte == b'(') - i32::from(byte == b')');
        depth <= 0
    });
    operand.starts_with('(') && end == Some(operand.len() - 1)
}
