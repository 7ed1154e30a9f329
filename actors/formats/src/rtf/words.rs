//! The meaning of the control words of RTF that stand for a character or begin a part of the file.

/// The place that the text of a group goes to.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Destination {
    #[default]
    Body,
    TextBox,
    Note,
    Margin,
    /// Text that only a scan reads, and the name of its part.
    Hidden(&'static str),
    Fonts,
    Styles,
    /// Settings, and data in hexadecimal digits.
    Nowhere,
}

pub(super) const HIDDEN: &str = "hidden text";

/// The destination that a word begins.
pub(super) fn destination(word: &str) -> Option<Destination> {
    Some(match word {
        "fonttbl" => Destination::Fonts,
        "footnote" => Destination::Note,
        "shptxt" | "dptxbxtext" => Destination::TextBox,
        "header" | "headerl" | "headerr" | "headerf" | "footer" | "footerl" | "footerr"
        | "footerf" => Destination::Margin,
        "info" | "title" | "subject" | "author" | "operator" | "keywords" | "comment"
        | "doccomm" | "company" | "manager" | "category" | "userprops" | "propname"
        | "staticval" | "docvar" => Destination::Hidden("properties"),
        "annotation" | "atnauthor" => Destination::Hidden("comments"),
        "fldinst" => Destination::Hidden("fields"),
        "sv" | "tc" | "xe" | "shprslt" | "nonesttables" | "pntxta" | "pntxtb" => {
            Destination::Hidden(HIDDEN)
        }
        "stylesheet" | "latentstyles" => Destination::Styles,
        "colortbl" | "listtable" | "listoverridetable" | "rsidtbl" | "themedata"
        | "colorschememapping" | "datastore" | "datafield" | "xmlnstbl" | "panose" | "falt"
        | "fontemb" | "blipuid" | "sn" | "svb" | "pict" | "nonshppict" | "objdata"
        | "mmathPict" => Destination::Nowhere,
        _ if word.starts_with('m') && word.ends_with("Pr") => Destination::Nowhere,
        _ => return None,
    })
}

/// Whether a group that is marked as optional with `\*` only wraps content of the group around it.
pub(super) fn is_wrapper(word: &str) -> bool {
    matches!(word, "shpinst" | "shppict" | "do" | "moMath" | "moMathPara" | "nesttableprops")
}

pub(super) fn character(word: &str) -> Option<&'static str> {
    Some(match word {
        "tab" => "\t",
        "~" => "\u{a0}",
        "_" => "-",
        "emdash" => "—",
        "endash" => "–",
        "emspace" | "enspace" | "qmspace" | "nestcell" => " ",
        "bullet" => "•",
        "lquote" => "‘",
        "rquote" => "’",
        "ldblquote" => "“",
        "rdblquote" => "”",
        "zwj" => "\u{200d}",
        "zwnj" => "\u{200c}",
        _ => return None,
    })
}

/// The text before a part of a formula. A parenthesis follows the part.
pub(super) fn operator(word: &str) -> Option<&'static str> {
    Some(match word {
        "mnum" | "md" => "(",
        "mden" => "/(",
        "msup" => "^(",
        "msub" => "_(",
        "mrad" => "√(",
        _ => return None,
    })
}
