//! Writes a formula of `MathML` on one line, such as `(a+b)/2` or `√(x^2+1)`.

use dom_query::NodeRef;

/// Each level copies the text of the levels below it, so deeper ones are written without their structure.
const DEPTH_MAX: usize = 48;

pub(super) fn linear(math: NodeRef<'_>) -> String {
    write(math, 0).split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The name of an element without the prefix that XHTML may give it, as in `m:math`.
pub(super) fn local_name(node: NodeRef<'_>) -> String {
    node.node_name().unwrap_or_default().rsplit(':').next().unwrap_or_default().to_owned()
}

fn write(node: NodeRef<'_>, depth: usize) -> String {
    if node.is_text() || depth == DEPTH_MAX {
        // Invisible operators stand for a call, a product, a separator and a sum.
        let text = node.text().replace(['\u{2061}', '\u{2062}'], "");
        return text.replace('\u{2063}', ",").replace('\u{2064}', "+");
    }
    let name = local_name(node);
    if matches!(&*name, "annotation" | "annotation-xml" | "mphantom") {
        return String::new();
    }
    let is_part = |child: &NodeRef<'_>| child.is_element() || child.is_nonempty_text();
    let children: Vec<_> = node.children_it(false).filter(is_part).collect();
    let parts: Vec<_> = children.iter().map(|child| write(*child, depth + 1)).collect();
    let has = |attribute: &str, part: &str| {
        node.attr(attribute).is_some_and(|value| value.contains(part))
    };
    match (&*name, &parts[..]) {
        ("mi" | "mn" | "mo", _) => parts.concat().trim().to_owned(),
        ("mspace" | "mtext", []) => " ".to_owned(),
        ("mfrac", [above, below]) if has_no_line(node) => {
            format!("{} choose {}", group(above), group(below))
        }
        ("mfrac", [above, below]) => format!("{}/{}", group(above), group(below)),
        ("msqrt", _) => format!("√{}", group(&row(&children, &parts))),
        ("mroot", [base, degree]) => format!("{}^(1/{})", group(base), group(degree)),
        ("msup" | "mover", [base, above]) => group(base) + &script('^', above),
        ("msub" | "munder", [base, below]) => group(base) + &script('_', below),
        ("msubsup" | "munderover", [base, below, above]) => {
            group(base) + &script('_', below) + &script('^', above)
        }
        ("mmultiscripts", [base, scripts @ ..]) => multiscripts(base, &children[1..], scripts),
        ("mfenced", _) => {
            let separator =
                node.attr_or("separators", ",").trim().chars().take(1).collect::<String>();
            let inner = parts.join(&format!("{separator} "));
            format!("{}{inner}{}", node.attr_or("open", "("), node.attr_or("close", ")"))
        }
        ("menclose", _) if has("notation", "strike") => format!("~~{}~~", row(&children, &parts)),
        ("mtable", _) => parts.join("; "),
        ("mtr" | "mlabeledtr", _) => parts.join(", "),
        ("maction", [shown, ..]) => shown.clone(),
        ("apply", [function, arguments @ ..]) => {
            let function =
                if function.is_empty() { local_name(children[0]) } else { function.clone() };
            format!("{function}({})", arguments.join(", "))
        }
        _ => row(&children, &parts),
    }
}

/// Joins the parts of a row so that neighbours keep their bounds.
fn row(children: &[NodeRef<'_>], parts: &[String]) -> String {
    let written = children.iter().zip(parts).filter(|(_, part)| !part.is_empty());
    let written: Vec<_> =
        written.map(|(child, part)| (local_name(innermost(*child)), part)).collect();
    let mut text = String::new();
    let mut follows_factor = false;
    for (at, (name, part)) in written.iter().enumerate() {
        let has_factor = written.get(at + 1).is_some_and(|(name, _)| name != "mo");
        if name == "mfrac"
            && (has_factor || text.ends_with(['/', '÷']))
            && !text.ends_with(char::is_numeric)
        {
            text.extend(["(", part, ")"]);
        } else {
            let is_letter = part.chars().take_while(|sign| sign.is_alphabetic()).count() == 1;
            let melts =
                text.ends_with(char::is_alphanumeric) && part.starts_with(char::is_alphanumeric);
            let is_product = follows_factor && is_letter;
            text.extend([if melts && !is_product { " " } else { "" }, part]);
        }
        follows_factor = name == "mn" || (name == "mi" && part.chars().count() == 1);
    }
    text
}

/// The element inside of wrappers that have no other child.
fn innermost(mut node: NodeRef<'_>) -> NodeRef<'_> {
    while matches!(&*local_name(node), "mrow" | "mstyle")
        && let [only] = node.element_children()[..]
    {
        node = only;
    }
    node
}

/// Writes pairs of an index and an exponent. Those after `<mprescripts>` stand before the base.
fn multiscripts(base: &str, children: &[NodeRef<'_>], scripts: &[String]) -> String {
    let divider = children.iter().position(|child| local_name(*child) == "mprescripts");
    let (after, before) = scripts.split_at(divider.unwrap_or(scripts.len()));
    let pairs = |scripts: &[String]| -> String {
        scripts
            .iter()
            .zip(['_', '^'].into_iter().cycle())
            .map(|(text, sign)| script(sign, text))
            .collect()
    };
    format!(" {} {}{}", pairs(before.get(1..).unwrap_or_default()), group(base), pairs(after))
}

fn has_no_line(fraction: NodeRef<'_>) -> bool {
    let thickness = fraction.attr_or("linethickness", "1");
    thickness.trim_end_matches(char::is_alphabetic).parse() == Ok(0.0_f32)
}

fn script(sign: char, text: &str) -> String {
    let text = text.trim();
    match text.strip_prefix(['-', '−', '+']) {
        _ if text.is_empty() => String::new(),
        Some(unsigned) if is_atom(unsigned) => format!("{sign}{text}"),
        Some(_) | None => format!("{sign}{}", group(text)),
    }
}

/// Puts a text in parentheses, unless it is one operand already.
fn group(text: &str) -> String {
    let text = text.trim();
    let inner = text.strip_prefix('(').and_then(|rest| rest.strip_suffix(')'));
    let is_enclosed = inner.is_some_and(|inner| !inner.contains(['(', ')']));
    if is_atom(text) || is_enclosed { text.to_owned() } else { format!("({text})") }
}

/// Whether a text is one sign, one number or the name of a function. Two letters are more likely a product.
fn is_atom(text: &str) -> bool {
    let length = text.chars().count();
    length <= 1
        || text.chars().all(|sign| sign.is_numeric() || sign == '.')
        || (length > 2 && text.chars().all(char::is_alphabetic))
}
