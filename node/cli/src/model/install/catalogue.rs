//! The models that `skep model install` knows by name. Their files are pinned by their SHA-256, so any mirror or
//! folder will do. `node/docs/models.md` has their authors and licences.

use std::path::Path;

use inference::bundle::TOKENIZER;
use inference::convert::{
    CONFIG, Languages, Precision, Recipe, TOKENIZER_CONFIG, VOCABULARY, WEIGHTS,
};
use protocol::Digest;
use protocol::documents::search::DEFAULT_ENCODER;
use protocol::models::{self, READER, RERANKER, THOROUGH, Task};

pub(super) const NAMES: &str =
    "encoder, encoder-fp32, multilingual, answers, names, thorough, thorough-multilingual";

const ENCODER_GRAPH: &str = "onnx/model.onnx";
const ENCODER_MANIFEST: &str = r#"{"task": "encoder", "precision": "fp32",
 "tokenizer": {"kind": "tokenizer_json"}, "tokens_max": 256,
 "inputs": {"ids": "input_ids", "mask": "attention_mask", "types": "token_type_ids"},
 "output": "last_hidden_state", "pooling": "mean"}"#;

/// A model to install.
#[derive(Debug)]
pub(super) struct Published {
    /// Its name in the cluster.
    pub(super) name: String,
    pub(super) repository: String,
    pub(super) revision: &'static str,
    /// The path and the SHA-256 of each file; none for a model outside the catalogue.
    pub(super) files: &'static [(&'static str, &'static str)],
    pub(super) form: Form,
}

/// How the files of a model become a bundle.
#[derive(Clone, Debug)]
pub(super) enum Form {
    /// They have a graph at the path `model`. Its bytes identify the stored vectors of tenants, so it stays as it is.
    Onnx {
        manifest: &'static str,
        model: &'static str,
    },
    Weights(Recipe),
}

/// A commit of a repository, with its files.
struct Pinned {
    repository: &'static str,
    revision: &'static str,
    files: &'static [(&'static str, &'static str)],
}

const ENGLISH_ENCODER: Pinned = Pinned {
    repository: "sentence-transformers/all-MiniLM-L6-v2",
    revision: "1110a243fdf4706b3f48f1d95db1a4f5529b4d41",
    files: &[
        (CONFIG, "953f9c0d463486b10a6871cc2fd59f223b2c70184f49815e7efbcab5d8908b41"),
        (TOKENIZER, "be50c3628f2bf5bb5e3a7f17b1f74611b2561a3a27eeab05e5aa30f411572037"),
        (WEIGHTS, "53aa51172d142c89d9012cce15ae4d6cc0ca6895895114379cacb4fab128d9db"),
    ],
};

const FLOAT_ENCODER: Pinned = Pinned {
    repository: "Xenova/all-MiniLM-L6-v2",
    revision: "751bff37182d3f1213fa05d7196b954e230abad9",
    files: &[
        (TOKENIZER, "da0e79933b9ed51798a3ae27893d3c5fa4a201126cef75586296df9b4d2c62a0"),
        (ENCODER_GRAPH, "759c3cd2b7fe7e93933ad23c4c9181b7396442a2ed746ec7c1d46192c469c46e"),
    ],
};

const ENGLISH_RERANKER: Pinned = Pinned {
    repository: "cross-encoder/ms-marco-MiniLM-L6-v2",
    revision: "233902d25c440f23af6f7d6e94d2946bac0bee0a",
    files: &[
        (CONFIG, "380e02c93f431831be65d99a4e7e5f67c133985bf2e77d9d4eba46847190bacc"),
        (TOKENIZER, "d241a60d5e8f04cc1b2b3e9ef7a4921b27bf526d9f6050ab90f9267a1f9e5c66"),
        (WEIGHTS, "821d1aa69520101d6e0737f78a042ae25b19e5cb9160701909d10434f4aeb0ae"),
    ],
};

const ENGLISH_READER: Pinned = Pinned {
    repository: "deepset/tinyroberta-squad2",
    revision: "12b287c9df677e28b07f0a023850dba68c997dbf",
    files: &[
        (CONFIG, "7ce4cd7a367750fda5a31ac623632463a07f853fc65b1079c27ff4e8bb52ad67"),
        (TOKENIZER, "33465117406b9007673e8ba283f7f1383d9b5094df947481af60eec94ed7d7bd"),
        (WEIGHTS, "39955cbf5f636762a2ef642b718c8c6e172d153c94a13de40b37efd00822cd80"),
    ],
};

const ENGLISH_TAGGER: Pinned = Pinned {
    repository: "dslim/bert-base-NER",
    revision: "d1a3e8f13f8c3566299d95fcfc9a8d2382a9affc",
    files: &[
        (CONFIG, "a5dc77a0d60dadf5645103017f3c7b8ece4ef1b450bc1ea68e17da1d3ae7e515"),
        (VOCABULARY, "eeaa9875b23b04b4c54ef759d03db9d1ba1554838f8fb26c5d96fa551df93d02"),
        (TOKENIZER_CONFIG, "4c052d60b505817149a29e88c5292d7779ddecfadbfc6208729e61403ec558ba"),
        (WEIGHTS, "b04492186cfb45a64908487a17a9f8d6ddec3a403ef39db5bca688f0fa702a34"),
    ],
};

const MULTILINGUAL_ENCODER: Pinned = Pinned {
    repository: "sentence-transformers/paraphrase-multilingual-MiniLM-L12-v2",
    revision: "e8f8c211226b894fcb81acc59f3b34ba3efd5f42",
    files: &[
        (CONFIG, "6300193cb75e01cf80c96decef7187dfb33094d97cc1490b7ead6ff134476e4e"),
        (TOKENIZER, "2c3387be76557bd40970cec13153b3bbf80407865484b209e655e5e4729076b8"),
        (WEIGHTS, "eaa086f0ffee582aeb45b36e34cdd1fe2d6de2bef61f8a559a1bbc9bd955917b"),
    ],
};

const MULTILINGUAL_RERANKER: Pinned = Pinned {
    repository: "cross-encoder/mmarco-mMiniLMv2-L12-H384-v1",
    revision: "1427fd652930e4ba29e8149678df786c240d8825",
    files: &[
        (CONFIG, "cc2cfe51aa3fd759d21d21acf5dfd6994aa67a3c9210636d22e143699d336c77"),
        (TOKENIZER, "62c24cdc13d4c9952d63718d6c9fa4c287974249e16b7ade6d5a85e7bbb75626"),
        (WEIGHTS, "5daeca2481a76b5976a2bdc32f0a78532b6716da4f8cd3ff59460ef8d2f359b4"),
    ],
};

/// The models of one of the [`NAMES`]. A folder in `source` may have only the encoder that earlier releases took for a
/// name.
pub(super) fn set(name: &str, source: Option<&str>) -> Option<Vec<Published>> {
    let int8 = |task| Form::Weights(Recipe::new(task, Precision::Int8));
    let thorough = |languages| Form::Weights(Recipe::thorough(languages));
    let has_only = |former: &Pinned| {
        source.map(Path::new).is_some_and(|it| former.is_in(it) && !ENGLISH_ENCODER.is_in(it))
    };
    Some(match name {
        "encoder" if !has_only(&FLOAT_ENCODER) => {
            vec![ENGLISH_ENCODER.named(DEFAULT_ENCODER, int8(Task::Encoder))]
        }
        "encoder" | "encoder-fp32" => {
            let form = Form::Onnx { manifest: ENCODER_MANIFEST, model: ENCODER_GRAPH };
            vec![FLOAT_ENCODER.named(DEFAULT_ENCODER, form)]
        }
        "multilingual" => vec![
            MULTILINGUAL_ENCODER.named(DEFAULT_ENCODER, int8(Task::Encoder)),
            MULTILINGUAL_RERANKER.named(RERANKER, int8(Task::Reranker)),
        ],
        "answers" => vec![
            ENGLISH_RERANKER.named(RERANKER, int8(Task::Reranker)),
            ENGLISH_READER.named(READER, int8(Task::Reader)),
        ],
        "names" => vec![ENGLISH_TAGGER.named(models::NAMES, int8(Task::Tagger))],
        "thorough" if !has_only(&MULTILINGUAL_ENCODER) => {
            vec![ENGLISH_ENCODER.named(THOROUGH, thorough(Languages::English))]
        }
        "thorough" | "thorough-multilingual" => {
            vec![MULTILINGUAL_ENCODER.named(THOROUGH, thorough(Languages::Many))]
        }
        _ => return None,
    })
}

/// The newest files of any repository. `None` if it is not of the form ORG/REPO.
pub(super) fn of_repository(
    repository: &str,
    name: Option<&str>,
    recipe: Recipe,
) -> Option<Published> {
    let is_part = |part: &str| {
        part.starts_with(|first: char| first.is_ascii_alphanumeric())
            && part.chars().all(|next| next.is_ascii_alphanumeric() || "-_.".contains(next))
    };
    let (_, own) = repository.split_once('/').filter(|(org, own)| is_part(org) && is_part(own))?;
    let usual = match recipe.task {
        Task::Encoder => DEFAULT_ENCODER,
        Task::Reranker => RERANKER,
        Task::Reader => READER,
        Task::Tagger => models::NAMES,
        Task::Detector => THOROUGH,
        Task::Classifier => own,
    };
    Some(Published {
        name: name.unwrap_or(usual).to_owned(),
        repository: repository.to_owned(),
        revision: "main",
        files: &[],
        form: Form::Weights(recipe),
    })
}

impl Pinned {
    /// Whether a folder has this model, by its first file, which is small.
    fn is_in(&self, folder: &Path) -> bool {
        let (file, sha256) = self.files[0];
        [folder.join(file), folder.join(self.repository).join(file)].iter().any(|path| {
            std::fs::read(path).is_ok_and(|bytes| Digest::of(&bytes).to_string() == sha256)
        })
    }

    fn named(&self, name: &str, form: Form) -> Published {
        let Self { repository, revision, files } = *self;
        Published {
            name: name.to_owned(),
            repository: repository.to_owned(),
            revision,
            files,
            form,
        }
    }
}
