//! Redlines whose targets have rules, and their dry runs. A request has only the fields that differ from the defaults,
//! so older servers accept a redline that uses none of them.

use serde::{Serialize, Serializer};
use serde_json::json;

use super::{DOCUMENTS, RedlineResults, Remark, Reply, TextRange, Unit, write};
use crate::{Call, Client};

/// Changes of one document, all or none.
#[derive(Debug, Clone, Serialize)]
pub struct RuledRedline {
    pub id: String,
    pub if_version: Option<u64>,
    pub changes: Vec<RuledChange>,
}

/// One replacement, or one for each occurrence of a target.
#[derive(Debug, Clone, Serialize)]
pub struct RuledChange {
    #[serde(flatten)]
    pub place: RuledPlace,
    pub replacement: String,
}

/// Parts of the text as it is before the call.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum RuledPlace {
    Range(TextRange),
    Target(Target),
}

/// A text to find, and the rules for finding it.
#[derive(Debug, Clone)]
pub struct Target {
    pub text: String,
    pub choice: Choice,
    /// An occurrence neither begins nor ends inside a word or a number.
    pub whole_words: bool,
    /// Any white space equals any other, curly quotes equal straight ones, and hyphens at line ends are optional.
    pub loose: bool,
}

/// The occurrences of a target that are replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Choice {
    /// Counts from 1.
    Occurrence(usize),
    /// The only one. A second occurrence refuses the redline.
    Unique,
    All,
}

impl Serialize for Target {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut fields = match self.choice {
            Choice::Occurrence(number) => json!({"text": self.text, "occurrence": number}),
            Choice::Unique => json!({"text": self.text, "unique": true}),
            Choice::All => json!({"text": self.text, "all": true}),
        };
        for (name, is_set) in [("whole_words", self.whole_words), ("loose", self.loose)] {
            if is_set {
                fields[name] = true.into();
            }
        }
        fields.serialize(to)
    }
}

impl RuledRedline {
    /// Replaces one target.
    pub fn replace(id: &str, target: Target, replacement: &str) -> Self {
        let place = RuledPlace::Target(target);
        let change = RuledChange { place, replacement: replacement.to_owned() };
        Self { id: id.to_owned(), if_version: None, changes: vec![change] }
    }
}

/// The settings that all documents of a redline share.
#[derive(Debug, Clone, Default)]
pub struct RedlineOptions {
    /// The unit of offsets in the request and in the response.
    pub unit: Unit,
    pub remark: Remark,
    /// Nothing is stored, and each result has a `diff`.
    pub dry_run: bool,
}

impl Client {
    /// Like [`Self::redline`], with rules for targets and with options.
    pub async fn redline_with(
        &self,
        documents: &[RuledRedline],
        options: &RedlineOptions,
    ) -> Reply<RedlineResults> {
        let mut body = json!(options.remark);
        body["documents"] = json!(documents);
        if options.unit == Unit::Utf16 {
            body["unit"] = "utf16".into();
        }
        if options.dry_run {
            body["dry_run"] = true.into();
        }
        self.json(write(Call::post(DOCUMENTS).segment("redline").json(&body)?, None)).await
    }
}
