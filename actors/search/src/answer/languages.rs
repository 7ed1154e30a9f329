//! Tells the language of a question from its function words, which are no evidence for an answer.
//!
//! The index drops English stop words only. In a language without a list, common words still weigh little, because
//! many passages have them.

use std::sync::LazyLock;

use rustc_hash::FxHashSet;

use super::forms::meanings;
use super::question::is_in;
use crate::words::{fold, stems, words};

/// A word keeps at least this many letters when its ending is removed.
const ROOT_CHARS_MIN: usize = 4;
const ENDING_CHARS_MAX: usize = 3;

/// The rules by which the words of a question are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Language {
    /// Folded, and separated by spaces.
    function_words: &'static str,
    /// The letters of which the endings of plurals and cases consist.
    endings: &'static str,
}

const ENGLISH: Language = Language {
    function_words: "actually again anybody anyone anything asking curious d ever exactly get got happen hello hey hi \
        just kind kindly know like ll m mean need now quick re really remember remind roughly someone sorry sort thank \
        thanks ve want wonder wondering",
    endings: "",
};
const UNKNOWN: Language = Language { function_words: "", endings: "" };
const OTHERS: [Language; 8] = [
    // German
    Language {
        function_words: "aber als am an auch auf aus bei beim bis bitte da darf das dass dem den denn der des die diese \
            diesem diesen dieser dieses du durch ein eine einem einen einer eines er es für gab gibt habe haben hat \
            hatte hatten ich ihr ihre ihrem ihren ihrer im in ist kann können man mein meine mich mir mit muss müssen \
            nach noch oder sein seine seinem seinen seiner sich sie sind so soll über um und uns vom von vor wann war \
            waren warum was welche welchem welchen welcher welches wem wen wenn wer werden wessen wie wieso wir wird \
            wo wodurch wofür woher wohin womit worauf woraus worden wovon wozu wurde wurden zu zum zur",
        endings: "enrsmt",
    },
    // French
    Language {
        function_words: "a à au aux avec ce ces cette combien comment d dans de des du elle en est et été était il ils \
            j je l la le les mon nous on ont ou où par peut pour pourquoi qu quand que quel quelle quelles quels qui \
            quoi sa se ses son sont sur un une vous y",
        endings: "esx",
    },
    // Spanish
    Language {
        function_words: "a al como cómo con cuál cuáles cuándo cuánta cuántas cuánto cuántos de del dónde el en era es \
            está fue ha hay la las lo los mi o para por puede puedo que qué quién se son su sus un una y",
        endings: "aeos",
    },
    // Italian
    Language {
        function_words: "a al alla che chi ci come con cosa da dei del della delle di dove e è gli ha i il in l la le \
            lo nel nella per perché qual quale quali quando quante quanti quanto si sono su un una",
        endings: "aeio",
    },
    // Portuguese
    Language {
        function_words: "a ao as com como da das de do dos e é em foi há na nas no nos o onde os para por quais qual \
            quando quantas quanto quantos que quem são se seu sua um uma",
        endings: "aeos",
    },
    // Dutch
    Language {
        function_words: "aan bij dat de die door een en er heeft het hoe hoeveel ik in is kan mag met mijn moet naar \
            of om op te van voor waar waarom wanneer was wat welk welke werd wie worden wordt zijn",
        endings: "ens",
    },
    // Russian
    Language {
        function_words: "был была были было в где для до за и из к как какая какие каком какой когда кто ли можно на \
            о от по почему с сколько у что это я",
        endings: "аеийоуыьюямхв",
    },
    // Chinese and Japanese, in which each character is a word
    Language {
        function_words: "的 了 是 在 吗 嗎 呢 什 么 麼 哪 谁 誰 几 何 怎 和 与 或 被 个 些 这 那 多 少 \
            の は が を に で と も か す ま ど",
        endings: "",
    },
];

impl Language {
    pub(super) fn of(text: &str) -> Self {
        static FUNCTION_WORDS: LazyLock<[FxHashSet<&str>; OTHERS.len()]> =
            LazyLock::new(|| OTHERS.map(|it| it.function_words.split(' ').collect()));
        let all: Vec<_> = words(text).map(|word| fold(&text[word])).collect();
        let mut most = all.iter().filter(|word| stems(word).next().is_none()).count();
        let may_be_english = most > 0 || all.iter().all(|word| word.is_ascii());
        let mut best = if may_be_english { ENGLISH } else { UNKNOWN };
        for (language, function_words) in OTHERS.into_iter().zip(&*FUNCTION_WORDS) {
            let count = all.iter().filter(|word| function_words.contains(&word[..])).count();
            if count > most {
                best = language;
                most = count;
            }
        }
        best
    }

    pub(super) fn is_english(self) -> bool {
        self == ENGLISH
    }

    /// For English, these are the words with which people wrap a question; its stop words have no stem anyway.
    pub(super) fn is_function_word(self, folded: &str) -> bool {
        is_in(self.function_words, folded)
    }

    /// The [`meanings`] of a text, without their endings.
    pub(super) fn roots(self, text: &str) -> impl Iterator<Item = String> {
        meanings(text).map(move |meaning| self.root(meaning))
    }

    pub(super) fn root(self, mut word: String) -> String {
        for _ in 0..ENDING_CHARS_MAX {
            let has_ending = word.ends_with(|last| self.endings.contains(last));
            if has_ending && word.chars().count() > ROOT_CHARS_MIN {
                word.pop();
            }
        }
        word
    }
}
