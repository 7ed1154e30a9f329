//! Reads the words of a scanned page with Tesseract. The program runs as a child of a parser process, and inherits its
//! limits.

mod hocr;
mod skew;
#[cfg(test)]
mod tests;

use std::io::{self, Write as _};
use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

use image::GrayImage;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};

use crate::error::{ReadError, shortened};
use crate::picture;
pub use crate::recognition::{Recognition, Recognitions, Words};

/// A page with a lower mean confidence of its letters, from 0 to 100, stays unread.
const SCORE_MIN: u32 = 65;
/// An installation of Tesseract that has the wanted languages.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Tesseract {
    program: PathBuf,
    /// Such as `eng+deu`.
    languages: String,
    /// The value of `TESSDATA_PREFIX`, because a parser process has no environment.
    data: Option<PathBuf>,
}

/// Why a machine cannot do OCR.
#[derive(Debug, thiserror::Error)]
pub enum NoTesseract {
    #[error("the program {0:?} is not installed")]
    Program(String),
    #[error("Tesseract lacks the language {0:?}: install its pack, such as tesseract-ocr-{0}")]
    Language(String),
}

impl Tesseract {
    /// Looks for a program in `PATH`, unless it is a path, and asks it for its languages.
    pub fn find(program: &str, languages: &str) -> Result<Self, NoTesseract> {
        let missing = || NoTesseract::Program(program.to_owned());
        let folders = std::env::var_os("PATH").unwrap_or_default();
        let mut paths = std::env::split_paths(&folders).map(|folder| folder.join(program));
        let found = Self {
            program: paths.find(|path| path.is_file()).ok_or_else(missing)?,
            languages: languages.to_owned(),
            data: std::env::var_os("TESSDATA_PREFIX").map(PathBuf::from),
        };
        let listed = found.run(&["--list-langs"], &[]).map_err(|_| missing())?;
        match languages.split('+').find(|&wanted| !listed.lines().any(|line| line == wanted)) {
            Some(language) => Err(NoTesseract::Language(language.to_owned())),
            None => Ok(found),
        }
    }

    /// Reads one page of a PDF or a picture.
    pub(crate) fn recognize(&self, file: &[u8], page: u32) -> Result<Recognition, ReadError> {
        let mut best = match picture::for_ocr(file, page) {
            Ok(shown) => self.read_in_any_turn(&shown)?,
            // Tesseract knows more kinds of TIFF, such as the oldest ones of fax machines.
            Err(_) if picture::is_tiff(file) => self.read(file, page - 1)?,
            Err(error) => return Err(error),
        };
        let reason = match best.score {
            _ if best.words.words.is_empty() => "OCR finds no text".to_owned(),
            SCORE_MIN.. => return Ok(Recognition::Read(std::mem::take(&mut best.words))),
            _ => format!(
                "OCR in the languages {} is doubtful, so its text is left out",
                self.languages
            ),
        };
        Ok(Recognition::Unread(reason))
    }

    fn read_in_any_turn(&self, shown: &GrayImage) -> Result<hocr::Scored, ReadError> {
        let upright = self.read_straightened(shown, 0)?;
        if upright.score >= SCORE_MIN && !upright.is_on_its_side || upright.words.words.is_empty() {
            return Ok(upright);
        }
        // Without its pack `osd`, or with few letters, the program fails here.
        let found = self.run(&["stdin", "stdout", "--dpi", "300", "--psm", "0"], &portable(shown));
        let degrees = found
            .ok()
            .and_then(|found| found.split_once("Rotate: ")?.1.lines().next()?.parse().ok());
        let turned = match degrees {
            Some(degrees @ (90 | 180 | 270)) => self.read_straightened(shown, degrees)?,
            None if upright.is_on_its_side => {
                let right = self.read_straightened(shown, 90)?;
                std::cmp::max_by_key(right, self.read_straightened(shown, 270)?, |it| it.score)
            }
            Some(_) | None => return Ok(upright),
        };
        Ok(if turned.score > upright.score || upright.is_on_its_side { turned } else { upright })
    }

    /// `degrees` turn the page clockwise.
    fn read_straightened(
        &self,
        shown: &GrayImage,
        degrees: u16,
    ) -> Result<hocr::Scored, ReadError> {
        let (straight, to_shown) = skew::straightened(shown, degrees);
        let mut scored = self.read(&portable(&straight), 0)?;
        scored.words.size = shown.dimensions().into();
        scored.words.to_shown = to_shown.as_coeffs();
        Ok(scored)
    }

    fn read(&self, picture: &[u8], frame: u32) -> Result<hocr::Scored, ReadError> {
        let frame = format!("tessedit_page_number={frame}");
        // The adaptive threshold reads photos with shadows.
        let settings = ["thresholding_method=2", "tessedit_create_hocr=1", &frame];
        let mut arguments = vec!["stdin", "stdout", "--dpi", "300", "-l", &self.languages];
        arguments.extend(settings.into_iter().flat_map(|setting| ["-c", setting]));
        hocr::read(self.run(&arguments, picture)?)
    }

    fn run(&self, arguments: &[&str], input: &[u8]) -> Result<String, ReadError> {
        let mut output = self.output(arguments, input)?;
        // No limit sends this signal. The page may still be its cause, so there is no third try.
        if output.status.signal() == Some(Signal::KILL.as_raw()) {
            output = self.output(arguments, input)?;
        }
        if output.status.signal() == Some(Signal::TERM.as_raw()) {
            return Err(ReadError::Unavailable("OCR was stopped".to_owned()));
        }
        if !output.status.success() {
            let said = String::from_utf8_lossy(&output.stderr);
            let cause = format_args!("Tesseract ended with {}: {}", output.status, said.trim());
            return Err(ReadError::Crashed(shortened(cause)));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    fn output(&self, arguments: &[&str], input: &[u8]) -> io::Result<Output> {
        let mut command = Command::new(&self.program);
        command.args(arguments).env_clear().env("OMP_THREAD_LIMIT", "1");
        command.envs(self.data.iter().map(|data| ("TESSDATA_PREFIX", data)));
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        // The program reads all of its input before it writes. If it ends earlier, its status has the cause.
        let _ = child.stdin.take().map(|mut stdin| stdin.write_all(input));
        child.wait_with_output()
    }
}

/// A picture in the format PGM.
fn portable(picture: &GrayImage) -> Vec<u8> {
    let head = format!("P5\n{} {}\n255\n", picture.width(), picture.height());
    [head.as_bytes(), picture.as_raw()].concat()
}
