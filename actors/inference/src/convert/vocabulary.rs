//! The tokenizer of a model. Older BERT models have only a list of word pieces, from which it is built here.

use std::path::Path;

use serde_json::{Map, Value, json};
use tokenizers::Tokenizer;

use super::{ConvertError, TOKENIZER_CONFIG, VOCABULARY, optional, required, unsupported};
use crate::bundle::TOKENIZER;

/// The content of `tokenizer.json`.
pub(super) fn tokenizer(dir: &Path) -> Result<Vec<u8>, ConvertError> {
    if dir.join(TOKENIZER).exists() || !dir.join(VOCABULARY).exists() {
        return required(dir, TOKENIZER);
    }
    let pieces = String::from_utf8(required(dir, VOCABULARY)?);
    let pieces = pieces.map_err(|why| unsupported(VOCABULARY, why))?;
    let ids: Map<String, Value> =
        pieces.lines().zip(0..).map(|(piece, id)| (piece.to_owned(), id.into())).collect();
    let special = |piece: &str| match ids.get(piece) {
        Some(id) => Ok(json!([piece, id])),
        None => Err(unsupported(VOCABULARY, format!("{piece} is missing"))),
    };
    let options = optional(dir, TOKENIZER_CONFIG)?;
    let options = options.map(|bytes| super::json::<Value>(TOKENIZER_CONFIG, &bytes));
    let options = options.transpose()?.unwrap_or_default();
    let is_on = |name: &str| options[name].as_bool().unwrap_or(true);
    let tokenizer = json!({
        "version": "1.0",
        "normalizer": {
            "type": "BertNormalizer",
            "clean_text": true,
            "handle_chinese_chars": is_on("tokenize_chinese_chars"),
            "strip_accents": options["strip_accents"],
            "lowercase": is_on("do_lower_case"),
        },
        "pre_tokenizer": {"type": "BertPreTokenizer"},
        "post_processor": {"type": "BertProcessing", "cls": special("[CLS]")?, "sep": special("[SEP]")?},
        "model": {
            "type": "WordPiece",
            "unk_token": special("[UNK]")?[0],
            "continuing_subword_prefix": "##",
            "max_input_chars_per_word": 100,
            "vocab": ids,
        },
    });
    let bytes = tokenizer.to_string().into_bytes();
    Tokenizer::from_bytes(&bytes).map_err(|why| unsupported(VOCABULARY, why))?;
    Ok(bytes)
}
