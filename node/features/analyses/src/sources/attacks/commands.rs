//! Finds shell commands in normalized text: a separator or a substitution, a program, and its arguments. The more the
//! name of the program resembles a word of prose, the more the rest must resemble a shell.

use std::borrow::Cow;

use super::Place;
use super::words::{Words, has_any, head, occurs, words};

/// Bytes of a command that are read. The bound keeps the time linear.
const COMMAND_BYTES_MAX: usize = 96;
const SEPARATORS: [char; 5] = [';', '|', '&', '`', '\n'];
/// Programs that help an attacker even without arguments.
static PROBES: Words = Words::new(
    "id ls pwd whoami uname ifconfig ipconfig netstat systeminfo tasklist printenv sh bash zsh ksh",
);
static PROGRAMS: Words = Words::new(
    "awk base64 bitsadmin busybox cat cd certutil chmod chown cmd cp crontab curl del dig dir echo \
     env eval exec expr false find ftp grep head hostname kill less mkdir mkfifo more mv nc ncat \
     net netcat nohup nslookup perl php ping powershell printf ps pwsh python python2 python3 \
     reboot rm ruby sed shutdown sleep socat ssh sudo tail tar telnet tftp touch true type wget who",
);
/// Functions of scripting languages that start a shell.
const CALLS: [&str; 4] = ["system", "exec", "passthru", "popen"];

/// The syntax before a command.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Opening {
    /// The start of an input, a new line, or a separator that is usual in its place.
    Weak,
    Separator,
    Substitution,
}

pub(super) fn is_in_input(text: &str, place: Place) -> bool {
    let is_whole_command =
        matches!(place, Place::Payload | Place::Value) && is_command(text, Opening::Weak);
    is_whole_command || runs_remote_code(text) || has_command(text, place)
}

pub(super) fn is_in_message(text: &str) -> bool {
    has_command(text, Place::Message)
}

/// Whether cron, sudo or systemd reports a command of the server's own users.
pub(super) fn is_command_line(message: &str) -> bool {
    has_any(message, &["CMD (", "CMDEND (", "COMMAND=", "ExecStart="])
}

/// Forms that are findings even in a crontab: reverse shells, downloaded or encoded scripts, SSI and Shellshock.
pub(super) fn runs_remote_code(text: &str) -> bool {
    let is_shell = |after: &str| matches!(words(head(after, 8)).next(), Some("sh" | "bash"));
    has_any(text, &["/dev/tcp/", "/dev/udp/", "<!--#exec", "<!--#include"])
        || (text.contains("powershell") && has_any(text, &[" -enc ", " -encodedcommand"]))
        || (occurs(text, "|", |around| is_shell(around.after))
            && has_any(text, &["curl ", "wget ", "base64 "]))
        || occurs(text, "() {", |around| {
            around.before.is_empty() || around.after.trim_start().starts_with([':', '_'])
        })
}

fn has_command(text: &str, place: Place) -> bool {
    // In an agent, `; id;` is the Indonesian language. Messages quote commands in backticks.
    let is_prose = matches!(place, Place::Header | Place::Message);
    // A list of fields such as `name|id|date` has several separators and nothing else.
    let is_list = text.split([';', '|']).nth(2).is_some()
        && text.split([';', '|']).all(|item| words(item).next() == Some(item));
    for (at, byte) in text.bytes().enumerate() {
        let opening = match byte {
            b'`' if place == Place::Message => continue,
            b'`' => Opening::Substitution,
            b'(' if text[..at].ends_with(['$', '<']) => Opening::Substitution,
            b'(' if CALLS.iter().any(|call| text[..at].ends_with(call))
                && place != Place::Message =>
            {
                Opening::Separator
            }
            b';' | b'|' if is_list => Opening::Weak,
            b';' if is_prose => Opening::Weak,
            b'|' if is_prose && !text[at + 1..].trim_start().starts_with("bash") => Opening::Weak,
            b';' | b'|' => Opening::Separator,
            b'&' if text[..at].ends_with('&') || text[..at].trim_end().is_empty() => {
                Opening::Separator
            }
            b'\n' if !is_prose => Opening::Separator,
            b'&' | b'\n' => Opening::Weak,
            _ => continue,
        };
        if is_command(&text[at + 1..], opening) {
            return true;
        }
    }
    false
}

fn is_command(text: &str, opening: Opening) -> bool {
    let text = head(text.trim_start_matches([' ', '\t']), COMMAND_BYTES_MAX);
    let end = text.find(|c| SEPARATORS.contains(&c) || c == ')').unwrap_or(text.len());
    let command = unquoted(&text[..end]);
    let mut parts = command.split_ascii_whitespace();
    let path = parts.next().unwrap_or_default();
    let (directory, file) = path.rsplit_once('/').unwrap_or(("", path));
    let program = file.trim_end_matches(".exe");
    if !PROBES.has(program) && !PROGRAMS.has(program) {
        return false;
    }
    if !directory.is_empty() {
        let is_system = ["bin", "sbin", "usr/bin", "usr/sbin", "usr/local/bin"]
            .contains(&directory.trim_start_matches('/'));
        // The path of a shell or an interpreter alone is a usual setting.
        let is_probe = PROBES.has(program) && !program.ends_with("sh");
        return is_system && (opening != Opening::Weak || is_probe || parts.next().is_some());
    }
    let arguments = Vec::from_iter(parts.take_while(|part| !part.starts_with('#')));
    match (opening, arguments.as_slice()) {
        (Opening::Substitution, _) => true,
        (Opening::Separator, []) => PROBES.has(program),
        (Opening::Separator, [seconds]) if program == "sleep" => seconds.parse::<f64>().is_ok(),
        (Opening::Separator, [_]) if program == "echo" => true,
        (Opening::Separator, [first, ..]) if is_operand(program, first) => true,
        (Opening::Weak | Opening::Separator, _) => {
            arguments.first().is_some_and(|first| is_argument(first))
        }
    }
}

/// Removes the quotes and variables with which a command avoids spaces and its own name.
fn unquoted(command: &str) -> Cow<'_, str> {
    if !command.contains(['$', '\'', '"', '\\', '^', '<']) {
        return command.into();
    }
    let spaced = command.replace("${ifs}", " ").replace("$ifs$9", " ").replace("$ifs", " ");
    spaced.replace("</", " /").replace("$@", "").replace(['\'', '"', '\\', '^'], "").into()
}

/// An option, a path, a drive or a URL.
fn is_argument(word: &str) -> bool {
    let is_named =
        |start| word.strip_prefix(start).is_some_and(|name| name.starts_with(char::is_alphabetic));
    (["-", "--", "/", "./"].into_iter().any(is_named) && !word.contains('>'))
        || ["../", "~/", "c:", "http://", "https://"].iter().any(|start| word.starts_with(start))
}

/// A host, a file or a mode, for the programs that take one first.
fn is_operand(program: &str, word: &str) -> bool {
    match program {
        "cat" | "rm" | "sh" | "bash" | "ping" | "nslookup" | "dig" | "curl" | "wget" | "nc"
        | "tftp" => word.trim_end_matches('.').contains(['.', '*']),
        "ls" | "cd" => word == "/",
        "net" => ["user", "localgroup"].contains(&word),
        _ => program == "chmod",
    }
}
