//! Finds paths that leave their directory or name a file of the system, in normalized text.

use super::words::{Around, has_any, occurs};

/// The longest name of a file on usual file systems.
const NAME_BYTES_MAX: usize = 255;
const SYSTEM_FILES: [&str; 13] = [
    "etc/passwd",
    "etc/shadow",
    "etc/master.passwd",
    "etc/sudoers",
    "proc/self/environ",
    "proc/self/cmdline",
    ".ssh/id_",
    ".aws/credentials",
    "boot.ini",
    "win.ini",
    "system32/config/sam",
    "web-inf/web.xml",
    "global.asa",
];
/// Schemes with which an application reads its own disk.
const WRAPPERS: [&str; 4] = ["php://filter", "php://input", "phar://", "file:///etc/"];
/// Programs log their own sources and libraries by relative paths.
const CODE_FILES: [&str; 12] =
    [".c", ".cc", ".cpp", ".h", ".go", ".rs", ".py", ".rb", ".js", ".ts", ".jar", ".so"];

pub(super) fn is_in_input(text: &str) -> bool {
    if !text.contains(['/', '\\', '.']) {
        return false;
    }
    if text.contains('\\') || text.contains("0x") {
        return is_traversal(&with_slashes(text));
    }
    is_traversal(text)
}

/// Programs name system files all day, so such a file counts only where a client has asked for it.
pub(super) fn is_in_message(text: &str) -> bool {
    let is_missing_page = has_any(text, &["file does not exist", "open() "]);
    let is_read = |around: Around<'_>| {
        let is_parameter = around.before.ends_with('=')
            && around.before.bytes().rev().take(24).any(|byte| b"?&".contains(&byte));
        let is_alone = around.before.is_empty() && around.after.is_empty();
        let is_below_site = around.before.ends_with(char::is_alphanumeric) && is_missing_page;
        is_parameter || is_alone || is_below_site || around.before.ends_with("cat ")
    };
    if ["/etc/passwd", "/etc/shadow"].iter().any(|file| occurs(text, file, is_read)) {
        return true;
    }
    text.contains("..")
        && with_slashes(text).split(' ').any(|path| {
            let name = path.trim_end_matches(|c: char| !c.is_alphabetic());
            let is_code = CODE_FILES.iter().any(|ending| name.ends_with(ending));
            (path.contains("../../") && !is_code)
                || (path.contains("../") && names_system_file(path))
        })
}

fn with_slashes(text: &str) -> String {
    text.replace("0x2e", ".").replace("0x2f", "/").replace("0x5c", "/").replace('\\', "/")
}

fn is_traversal(path: &str) -> bool {
    climbs(path)
        || is_padded(path)
        || names_system_file(path)
        || WRAPPERS.iter().any(|wrapper| {
            occurs(path, wrapper, |around| around.before.is_empty() || around.before.ends_with('='))
        })
}

/// Whether the path climbs twice, or above its root. A single step up is a usual relative link.
fn climbs(path: &str) -> bool {
    if !path.contains("..") {
        return false;
    }
    let mut down = 0;
    let mut up = 0;
    for segment in path.split('/').filter(|segment| !["", "."].contains(segment)) {
        // Filters that remove `../` or backslashes leave more dots, or dots that are joined to the name.
        if !segment.starts_with("..") {
            down += 1;
            continue;
        }
        up += 1;
        // Tomcat drops the parameters of a segment after a proxy has checked the path.
        if up > 1 || (up > down && path.starts_with('/')) || segment.starts_with("..;") {
            return true;
        }
    }
    path.contains("../../")
}

/// Padding without meaning passes a filter, or pushes an appended ending beyond the limit of a path.
fn is_padded(path: &str) -> bool {
    let is_overlong = |segment: &str| segment.len() > NAME_BYTES_MAX;
    path.starts_with("////")
        || (path.contains("/./")
            && path.split('/').filter(|segment| segment.starts_with('.')).count() > 1)
        || (path.contains("..")
            && path.starts_with('/')
            && !path.contains(' ')
            && path.split('/').any(is_overlong))
}

fn names_system_file(path: &str) -> bool {
    let is_whole = |around: Around<'_>| !around.before.ends_with(char::is_alphabetic);
    SYSTEM_FILES.iter().any(|file| occurs(path, file, is_whole))
        // An application that strips backslashes logs the path without separators.
        || (path.starts_with("....") || path.get(1..2) == Some(":"))
            && has_any(path, &["etcpasswd", "web-inf", "win.ini", "global.asa", "boot.ini"])
}
