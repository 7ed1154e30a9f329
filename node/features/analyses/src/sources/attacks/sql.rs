//! Finds SQL injections in normalized text. libinjection judges the first five tokens of an input; the rules here read
//! the clauses after them, and drop the fingerprints that prose has too.

use libinjectionrs::sqli::{SqliFlags, SqliState, SqliTokenizer, Token, TokenType};

use super::words::{Words, has_any, head, occurs, words};

/// Bytes of an input that libinjection reads. The bound keeps the time linear.
const INPUT_BYTES_MAX: usize = 2048;
/// Bytes and tokens of a clause that are read after its first word.
const CLAUSE_BYTES_MAX: usize = 96;
const CLAUSE_TOKENS_MAX: usize = 4;
/// An input without quotes needs one of these words. Formulas and street addresses have none.
static KEYWORDS: Words = Words::new(
    "select union or and xor where having order group case insert update delete drop alter create \
     truncate exec execute declare waitfor call begin if iif elt make_set rlike regexp procedure \
     sleep pg_sleep benchmark extractvalue updatexml load_file cast convert concat char chr \
     shutdown into boolean",
);
/// Quoted words around a sign, and a word or a number before a dash.
const PROSE_FINGERPRINTS: [&str; 5] = ["sos", "s&s", "1c", "nc", "nof(n"];
/// A database or a migration logs statements that begin with these.
const STATEMENTS: [&str; 8] =
    ["select ", "insert ", "update ", "delete ", "create ", "alter ", "drop ", "begin"];

pub(super) fn is_in_input(text: &str) -> bool {
    let has_syntax = text.bytes().any(|byte| byte <= b' ' || b"'\"(*=@".contains(&byte));
    if !has_syntax {
        return false;
    }
    if words(text).any(|word| KEYWORDS.has(word)) {
        return has_fingerprint(text) || has_clause(text);
    }
    has_any(text, &["'", "\"", "@@", "||", "&&", "/*!"]) && has_fingerprint(text)
}

/// A message may quote a whole statement. An injection is a fragment of one, or a condition that is always true.
pub(super) fn is_in_message(text: &str) -> bool {
    let is_fragment = |phrase: &&str| {
        text.contains(phrase)
            && text.split_once(phrase).is_some_and(|(before, after)| {
                let is_cut_off = after.contains("--") && before.trim_end().ends_with(['\'', ')']);
                let is_word = !after.starts_with(char::is_alphabetic);
                is_word && (is_cut_off || !has_any(before, &STATEMENTS))
            })
    };
    ["union select", "union all select", "; drop table", "; waitfor delay", "' and sleep"]
        .iter()
        .any(is_fragment)
        || ["' or ", "') or ", "\" or "]
            .iter()
            .any(|phrase| occurs(text, phrase, |around| compares_constants(&tokens(around.after))))
}

fn has_fingerprint(text: &str) -> bool {
    let mut state = SqliState::new(head(text, INPUT_BYTES_MAX).as_bytes(), SqliFlags::FLAG_NONE);
    if !state.detect() {
        return false;
    }
    let compares_strings = has_any(text, &["'='", "\"=\"", "' = '", "'||", "' like '"]);
    compares_strings || !PROSE_FINGERPRINTS.contains(&state.fingerprint_string().as_str())
}

fn has_clause(text: &str) -> bool {
    words(text).any(|word| {
        let at = word.as_ptr().addr() - text.as_ptr().addr();
        let before = text[..at].trim_end();
        let after = text[at + word.len()..].trim_start();
        let next_is = |names: &[&str]| {
            tokens(after).first().is_some_and(|next| names.contains(&next.value_as_str()))
        };
        match word {
            "or" | "and" | "where" | "having" | "when" | "if" | "iif" | "elt" | "make_set" => {
                compares_constants(&tokens(after))
            }
            "union" => {
                let tokens = tokens(after);
                let mut names = tokens.iter().map(Token::value_as_str);
                names.find(|name| !["all", "distinct"].contains(name)) == Some("select")
            }
            "select" => {
                before.ends_with(['(', ';'])
                    && has_any(head(after, CLAUSE_BYTES_MAX), &["(", "*", "@@"])
            }
            "drop" | "truncate" => before.ends_with(';') && next_is(&["table", "database"]),
            "boolean" => before.ends_with("' in") && after.starts_with("mode)"),
            "waitfor" => next_is(&["delay"]),
            _ => false,
        }
    })
}

/// The first tokens of a clause, without comments and opening parentheses.
fn tokens(clause: &str) -> Vec<Token> {
    let clause = head(clause, CLAUSE_BYTES_MAX).as_bytes();
    let mut tokenizer = SqliTokenizer::new(clause, SqliFlags::FLAG_SQL_ANSI);
    std::iter::from_fn(|| tokenizer.next_token())
        .filter(|token| {
            !matches!(token.token_type, TokenType::Comment | TokenType::LeftParenthesis)
        })
        .take(CLAUSE_TOKENS_MAX)
        .collect()
}

fn compares_constants(tokens: &[Token]) -> bool {
    let [left, operator, right, ..] = tokens else { return false };
    matches!(left.token_type, TokenType::Number | TokenType::String)
        && operator.value_as_str() == "="
        && right.token_type == left.token_type
}
