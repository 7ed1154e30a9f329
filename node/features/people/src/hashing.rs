//! Passwords and their argon2id hashes. The hashes are computed on threads of their own, with a low priority, so that a
//! wave of sign-ins delays no other request.

use std::ops::RangeInclusive;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use argon2::{Algorithm, Argon2, Block, Params, Version};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD as BASE64;
use protocol::Digest;
use tokio::sync::oneshot;
use tracing::warn;
use unicode_normalization::UnicodeNormalization as _;
use web::app::App;
use web::error::{Problem, internal};
use web::json::Item;

use crate::queues::{PLACES_MAX, WAIT_MAX, overloaded};

const NEW_CHARS: RangeInclusive<usize> = 10..=256;
/// A keyboard may send a character of a password as several code points.
const GIVEN_CHARS: RangeInclusive<usize> = 1..=1024;
/// The parameters that OWASP recommends, and the same in the PHC string format.
const MEMORY_KIB: u32 = 19 * 1024;
const PASSES: u32 = 2;
const PHC_HEAD: &str = "$argon2id$v=19$m=19456,t=2,p=1$";
const TOO_COMMON: &str =
    "is too easy to guess: it is a common password, a simple pattern or a part of the address";
const THREADS_MAX: usize = 16;
/// Between requests and inference, because a person waits. With that of inference, a busy machine refuses sign-ins.
const NICENESS: i32 = 5;
/// An idle thread frees its memory after this time.
const IDLE: Duration = Duration::from_secs(60);

/// A password in the normal form NFKC.
#[derive(Clone, PartialEq, Eq)]
pub struct Password(String);

impl std::fmt::Debug for Password {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Password(…)")
    }
}

impl Password {
    /// Reads a password that is to be stored.
    pub fn chosen(item: Item<'_, '_>) -> Option<Self> {
        item.text(NEW_CHARS).map(|text| Self::of(&text))
    }

    /// Reads a password that is to be checked. A short one is wrong, not invalid.
    pub fn given(item: Item<'_, '_>) -> Option<Self> {
        item.text(GIVEN_CHARS).map(|text| Self::of(&text))
    }

    /// Whether somebody who knows the user's address needs fewer than a million guesses.
    fn is_common(&self, address: &str) -> bool {
        let known = [address, "skep"]
            .into_iter()
            .chain(address.split('@'))
            .chain(address.split(['@', '.']));
        zxcvbn::zxcvbn(&self.0, &Vec::from_iter(known)).score() < zxcvbn::Score::Two
    }

    fn of(text: &str) -> Self {
        Self(text.nfkc().collect())
    }
}

/// The handle of the threads. They end when it is dropped.
#[derive(Debug)]
pub(crate) struct Hasher {
    queue: SyncSender<Work>,
    pub(crate) threads: usize,
}

struct Work {
    input: Input,
    /// Set for a new password.
    address: Option<String>,
    reply: oneshot::Sender<Result<String, Problem>>,
}

struct Input {
    /// It is derived from the pepper, so an export of the records allows no guesses.
    secret: Digest,
    password: Password,
    salt: Vec<u8>,
}

impl Hasher {
    /// Starts a thread for every two cores.
    pub(crate) fn start() -> std::io::Result<Self> {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let threads = (cores / 2).clamp(1, THREADS_MAX);
        let (queue, received) = sync_channel(PLACES_MAX);
        let received = Arc::new(Mutex::new(received));
        for _ in 0..threads {
            let received = Arc::clone(&received);
            std::thread::Builder::new()
                .name("passwords".to_owned())
                .spawn(move || run(&received))?;
        }
        Ok(Self { queue, threads })
    }

    /// The hash of a new password.
    pub(crate) async fn hash(
        &self,
        app: &App,
        password: &Password,
        address: &str,
    ) -> Result<String, Problem> {
        self.compute(app, password, rand::random::<[u8; 16]>().to_vec(), Some(address.to_owned()))
            .await
    }

    /// Whether a password has a hash. The answer takes as long without a hash, so it reveals no account.
    pub(crate) async fn verify(
        &self,
        app: &App,
        password: &Password,
        stored: Option<&str>,
    ) -> Result<bool, Problem> {
        let salt = stored.map_or_else(|| Some(vec![0; 16]), salt_of).ok_or_else(|| internal(()))?;
        let computed = self.compute(app, password, salt, None).await?;
        // Digests are compared, so that the time of the comparison says nothing about the hash.
        Ok(stored.is_some_and(|stored| Digest::of(stored) == Digest::of(computed)))
    }

    async fn compute(
        &self,
        app: &App,
        password: &Password,
        salt: Vec<u8>,
        address: Option<String>,
    ) -> Result<String, Problem> {
        let input =
            Input { secret: app.digest("password", &[])?, password: password.clone(), salt };
        let (reply, answer) = oneshot::channel();
        self.queue.try_send(Work { input, address, reply }).map_err(|_| overloaded())?;
        let answer = tokio::time::timeout(WAIT_MAX, answer).await.map_err(|_| overloaded())?;
        answer.map_err(internal)?
    }
}

fn run(queue: &Mutex<Receiver<Work>>) {
    if let Err(error) = rustix::process::nice(NICENESS) {
        warn!(%error, "the hashing of passwords keeps its priority");
    }
    let mut memory = Vec::new();
    loop {
        let next = queue.lock().unwrap_or_else(PoisonError::into_inner).recv_timeout(IDLE);
        match next {
            Ok(Work { reply, .. }) if reply.is_closed() => {}
            // The caller may have gone since.
            Ok(Work { input, address, reply }) => drop(reply.send(match address {
                Some(address) if input.password.is_common(&address) => {
                    Err(Problem::invalid("/password", TOO_COMMON))
                }
                Some(_) | None => input.hash(&mut memory).map_err(internal),
            })),
            Err(RecvTimeoutError::Timeout) => memory = Vec::new(),
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}

impl Input {
    fn hash(&self, memory: &mut Vec<Block>) -> argon2::Result<String> {
        let params = Params::new(MEMORY_KIB, PASSES, 1, None)?;
        memory.resize(params.block_count(), Block::new());
        let argon2 =
            Argon2::new_with_secret(&self.secret.0, Algorithm::Argon2id, Version::V0x13, params)?;
        let mut hash = [0; 32];
        let password = self.password.0.as_bytes();
        argon2.hash_password_into_with_memory(password, &self.salt, &mut hash, &mut memory[..])?;
        Ok(format!("{PHC_HEAD}{}${}", BASE64.encode(&self.salt), BASE64.encode(hash)))
    }
}

fn salt_of(stored: &str) -> Option<Vec<u8>> {
    BASE64.decode(stored.strip_prefix(PHC_HEAD)?.split_once('$')?.0).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_passwords_and_the_own_address_are_found() {
        let is_common = |text| Password::of(text).is_common("Head.Clerk@firm.example");
        let common = [
            "password123",
            "1234567890",
            "P@ssword123",
            "aaaaaaaaaaaa",
            "head.clerk@firm.example",
            "head.clerk1",
        ];
        assert_eq!(common.map(is_common), [true; 6]);
        assert_eq!(["plum kettle orbit", "İİİİ çğş ẞß 密码是长的"].map(is_common), [false; 2]);
    }

    /// Passwords are stored as these hashes, so they must never change. The value is from Python's `cryptography`.
    #[test]
    fn a_hash_stays_as_it_was_in_used_memory_and_for_another_spelling() {
        const STORED: &str = "$argon2id$v=19$m=19456,t=2,p=1$c2l4dGVlbiBieXRlcyBvaw$4f/1aDnlDscc4Wf/OyIvst614TFPHoPMHCC6LnXlbC4";
        let mut memory = Vec::new();
        for spelling in ["caf\u{e9} au lait", "cafe\u{301} au \u{ff4c}ait"] {
            let password = Password::of(spelling);
            let input = Input { secret: Digest([7; 32]), password, salt: salt_of(STORED).unwrap() };
            assert_eq!(input.hash(&mut memory).unwrap(), STORED);
        }
    }
}
