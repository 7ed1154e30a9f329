//! Byte pair encoding of short pieces. The automaton of `bpe` is far larger than the caches of a processor, so
//! it waits for memory at most bytes; these tables have 2.4 MiB.

use std::sync::LazyLock;

use super::vocabulary::TABLE;

/// Longest piece; the time grows with the square of the length.
pub(super) const PIECE_BYTES_MAX: usize = 64;
const SLOT_BITS: u32 = 18;
const FILTER_BITS: u32 = 20;
/// The rank of bytes that are no token, and the bits of a slot that hold a rank.
const NONE: u32 = (1 << 17) - 1;

pub(super) static RANKS: LazyLock<Ranks> = LazyLock::new(Ranks::new);

/// The rank of each token. Pairs with a lower one merge first.
pub(super) struct Ranks {
    of_two_bytes: Vec<u32>,
    /// A bit for the hash of each token, which saves most reads of `slots`.
    filter: Vec<u64>,
    /// Hashes with their ranks, with linear probing; 0 is free.
    slots: Vec<u64>,
}

impl Ranks {
    fn new() -> Self {
        let mut of_two_bytes = vec![NONE; 1 << 16];
        let mut slots = vec![0; 1 << SLOT_BITS];
        let mut filter = vec![0; (1 << FILTER_BITS) / 64];
        for rank in 0..TABLE.num_tokens() as u32 {
            let token = TABLE.token_bytes(rank);
            if let &[first, second] = token {
                of_two_bytes[usize::from(u16::from_le_bytes([first, second]))] = rank;
            }
            let (hash, bit, mut slot) = locate(token);
            while slots[slot] != 0 {
                slot = (slot + 1) % (1 << SLOT_BITS);
            }
            slots[slot] = hash | u64::from(rank);
            filter[bit / 64] |= 1 << (bit % 64);
        }
        Self { of_two_bytes, filter, slots }
    }

    /// The number of tokens of a piece of at most [`PIECE_BYTES_MAX`].
    pub(super) fn count(&self, piece: &[u8]) -> usize {
        if self.rank(piece) != NONE {
            return 1;
        }
        // At the start of each part: its end, the start of the part before, and its rank together with the next.
        let mut ends: [u8; PIECE_BYTES_MAX] = std::array::from_fn(|at| at as u8 + 1);
        let mut before: [u8; PIECE_BYTES_MAX + 1] =
            std::array::from_fn(|at| at.saturating_sub(1) as u8);
        let mut ranks = [u32::MAX; PIECE_BYTES_MAX];
        // The lowest byte is the position, so that the leftmost of equal pairs is the minimum.
        let pair = |ends: &[u8], at: usize| {
            let end = ends[..piece.len()].get(usize::from(ends[at]));
            end.map_or(NONE, |&end| self.rank(&piece[at..end.into()])) << 8 | at as u32
        };
        let ranks = &mut ranks[..piece.len()];
        let mut count = piece.len();
        ranks.iter_mut().enumerate().for_each(|(at, rank)| *rank = pair(&ends, at));
        while let Some(best) = ranks.iter().copied().min().filter(|best| best >> 8 < NONE) {
            let at = usize::from(best as u8);
            let previous = usize::from(before[at]);
            let next = usize::from(ends[at]);
            (ends[at], ranks[next]) = (ends[next], u32::MAX);
            before[usize::from(ends[at])] = at as u8;
            (ranks[at], ranks[previous]) = (pair(&ends, at), pair(&ends, previous));
            count -= 1;
        }
        count
    }

    fn rank(&self, bytes: &[u8]) -> u32 {
        if let &[first, second] = bytes {
            return self.of_two_bytes[usize::from(u16::from_le_bytes([first, second]))];
        }
        let (hash, bit, mut slot) = locate(bytes);
        while self.filter[bit / 64] >> (bit % 64) & 1 == 1 && self.slots[slot] != 0 {
            if self.slots[slot] & !u64::from(NONE) == hash {
                return self.slots[slot] as u32 & NONE;
            }
            slot = (slot + 1) % (1 << SLOT_BITS);
        }
        NONE
    }
}

/// The hash of bytes, their bit of the filter, and their first slot.
fn locate(bytes: &[u8]) -> (u64, usize, usize) {
    let hash = hash(bytes, 0x243f_6a88_85a3_08d3);
    (
        hash & !u64::from(NONE),
        (hash >> (64 - FILTER_BITS)) as usize,
        (hash >> (64 - SLOT_BITS)) as usize,
    )
}

/// Hashes eight bytes at a time. `bytes` must not be empty.
pub(super) fn hash(bytes: &[u8], seed: u64) -> u64 {
    let mix = |hash: u64, word: u64| {
        let product = u128::from(hash ^ word) * 0x9e37_79b9_7f4a_7c15;
        product as u64 ^ (product >> 64) as u64
    };
    let mut hash = mix(seed, bytes.len() as u64);
    let mut rest = bytes;
    while let Some((word, more @ [_, ..])) = rest.split_first_chunk() {
        (hash, rest) = (mix(hash, u64::from_le_bytes(*word)), more);
    }
    // The two halves may overlap.
    let halves = match (rest.first_chunk(), rest.last_chunk()) {
        (Some(&first), Some(&last)) => [first, last],
        _ => [[rest[0], rest[rest.len() / 2], rest[rest.len() - 1], 0], [0; 4]],
    };
    let [low, high] = halves.map(|half| u64::from(u32::from_le_bytes(half)));
    mix(mix(hash, low | high << 32), seed)
}
