//! A parser process. It answers requests until its socket closes; the kernel ends it when a request exceeds a limit.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Cursor, Read, Seek, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;

use encryption::Key;
use encryption::file::EncryptedFile;
use rustix::process::{Resource, Rlimit, getrlimit, nice, setrlimit};
use rustix::time::{ClockId, clock_gettime};
use serde::Serialize;

use crate::error::{ReadError, shortened};
use crate::process::{Call, Limits, Reply, Request, memory};
use crate::sink::{Item, Options};
use crate::{file, frame};

/// Gives the node priority: elections must not wait for a parser.
const NICENESS: i32 = 5;

type Out = BufWriter<UnixStream>;

/// A plain or an encrypted file. One type for both, so that the readers of all formats are not compiled once more.
trait Opened: Read + Seek {}

impl<T: Read + Seek> Opened for T {}

/// Serves the parent at the other end of stdin.
pub fn run() -> io::Result<()> {
    let socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    let mut out = BufWriter::new(socket.try_clone()?);
    let mut calls = BufReader::new(socket);
    nice(NICENESS)?;
    // A core dump would contain the file.
    limit(Resource::Core, 0)?;
    // Libraries panic on some files. The parent shows the message, which needs no place in the source code.
    std::panic::set_hook(Box::new(|panic| {
        let _ =
            io::stderr().write_all(shortened(panic.payload_as_str().unwrap_or("panic")).as_bytes());
        std::process::abort();
    }));
    while let Ok((call, bytes)) = frame::read::<Call>(&mut calls) {
        let used_s = clock_gettime(ClockId::ProcessCPUTime).tv_sec.unsigned_abs() + 1;
        limit(Resource::Cpu, used_s + call.limits.cpu_s)?;
        limit(
            Resource::Data,
            memory(std::process::id(), "VmData:")? + (call.limits.memory_mib << 20),
        )?;
        answer(call, bytes, &mut out)?;
        // The next file may be larger than this limit.
        limit(Resource::Data, u64::MAX)?;
    }
    Ok(())
}

fn answer(call: Call, bytes: Vec<u8>, out: &mut Out) -> io::Result<()> {
    match call.request {
        Request::Page { media_type, options } => {
            finish(out, crate::extract(&bytes, &media_type, &options))
        }
        Request::Export(export) => finish(out, crate::export::docx(&bytes, export)),
        Request::Receive(receive) => finish(out, crate::export::receive(&bytes, &receive)),
        Request::Settle(accepted) => finish(out, crate::export::settled_text(&bytes, &accepted)),
        Request::Untracked(text) => finish(out, crate::export::untracked(&text, &bytes)),
        Request::Ocr { tesseract, page } => finish(out, tesseract.recognize(&bytes, page)),
        Request::Picture { page } => finish(out, crate::picture::for_screen(&bytes, page)),
        Request::Documents(options) => {
            let outcome = match call.path.map(|path| open(&path, call.key)) {
                Some(Ok(file)) => documents(&mut BufReader::new(file), &options, call.limits, out),
                Some(Err(error)) => Err(error.into()),
                None => documents(&mut Cursor::new(bytes), &options, call.limits, out),
            };
            finish(out, outcome)
        }
    }
}

fn open(path: &OsStr, key: Option<[u8; 32]>) -> io::Result<Box<dyn Opened>> {
    let file = File::open(path)?;
    Ok(match key {
        Some(key) => Box::new(EncryptedFile::open(file, &Key::from(key))?),
        None => Box::new(file),
    })
}

fn documents(
    content: impl BufRead + Seek,
    options: &Options,
    mut limits: Limits,
    out: &mut Out,
) -> Result<(), ReadError> {
    file::read(content, options, &mut |mut item| {
        let text = match &mut item {
            Item::Document(document) => std::mem::take(&mut document.text),
            Item::Note(_) => String::new(),
        };
        let earned_s = limits.earn(text.len());
        if earned_s > 0 {
            let before_s = getrlimit(Resource::Cpu).current.unwrap_or(u64::MAX);
            limit(Resource::Cpu, before_s.saturating_add(earned_s))?;
        }
        frame::write(out, &Reply::<()>::Item(item), text.as_bytes())
    })
}

fn finish<T: Serialize>(out: &mut Out, outcome: Result<T, ReadError>) -> io::Result<()> {
    frame::write(out, &Reply::End(outcome), &[])?;
    out.flush()
}

/// Sets the soft limit, which the next request can raise again.
fn limit(resource: Resource, value: u64) -> io::Result<()> {
    let maximum = getrlimit(resource).maximum;
    Ok(setrlimit(
        resource,
        Rlimit { current: Some(value.min(maximum.unwrap_or(u64::MAX))), maximum },
    )?)
}
