//! Reads a file as an import does, for the tests of its structure.

use std::io::Cursor;

use formats::{Item, Options};
use structure::{Block, Structure};

pub(crate) struct Imported {
    pub(crate) text: String,
    pub(crate) structure: Structure,
    /// The notes, and the parts that are unread.
    pub(crate) said: String,
}

impl Imported {
    pub(crate) fn of(file: impl AsRef<[u8]>) -> Self {
        let mut text = String::new();
        let mut blocks = Vec::new();
        let mut said = String::new();
        let mut each = |item| {
            match item {
                Item::Note(note) => said += &note,
                Item::Document(document) => {
                    document.append_to(&mut text, &mut blocks);
                    said.extend(
                        document.unread.iter().map(|it| format!("{}: {}", it.part, it.reason)),
                    );
                }
            }
            Ok(())
        };
        formats::read(Cursor::new(file.as_ref()), &Options::of_import(), &mut each)
            .expect("a readable file");
        Self { structure: Structure::of_file(&text, blocks), text, said }
    }

    pub(crate) fn markdown(&self) -> String {
        self.structure.markdown(&self.text)
    }

    /// The block in which some words begin.
    #[track_caller]
    pub(crate) fn block(&self, words: &str) -> &Block {
        let start = self.text.find(words).expect("the words are in the text");
        &self.structure.blocks()[self.structure.touching(&(start..start + 1)).start]
    }
}
