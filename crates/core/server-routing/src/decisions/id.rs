//! The ids of decisions.

use std::fmt;
use std::str::FromStr;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use serde::{Serialize, Serializer};

/// Hexadecimal digits: short enough to be read aloud, long enough that no two kept decisions share an id.
const DIGITS: usize = 12;

/// How many values the last digit takes in turn. The other digits are scrambled.
const TURNS: u64 = 16;

/// The scrambled part.
const HIGH_MASK: u64 = (1 << 44) - 1;

/// Odd, so that multiplication modulo a power of two loses nothing (the digits of the golden ratio).
const SCRAMBLE: u64 = 0x9e37_79b9_7f4a_7c15 & HIGH_MASK;

/// The id of a decision: 12 hexadecimal digits. Unique within one run of a core, and very unlikely to recur in another.
///
/// Not a secret: only an administrator may ask about decisions.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct DecisionId([u8; DIGITS]);

/// The text is not the id of a decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a decision's id has 12 hexadecimal digits")]
pub struct InvalidDecisionId;

static ISSUED: AtomicU64 = AtomicU64::new(0);
static KEY: OnceLock<u64> = OnceLock::new();

// === impl DecisionId ===

impl DecisionId {
    /// Returns the next id, without a system call.
    pub fn next() -> Self {
        let key = *KEY.get_or_init(random_key);
        let count = ISSUED.fetch_add(1, Ordering::Relaxed);
        let high = ((count / TURNS).wrapping_mul(SCRAMBLE) & HIGH_MASK) ^ (key & HIGH_MASK);
        Self::of(high * TURNS + count % TURNS)
    }

    fn of(number: u64) -> Self {
        const HEX: [u8; 16] = *b"0123456789abcdef";
        let mut text = [b'0'; DIGITS];
        for (place, digit) in text.iter_mut().rev().enumerate() {
            let nibble = usize::try_from((number >> (4 * place)) & 0xf).unwrap_or(0);
            *digit = HEX.get(nibble).copied().unwrap_or(b'0');
        }
        Self(text)
    }

    pub fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).unwrap_or_default() // ASCII only
    }

    /// How many places ids cycle through.
    pub(super) const PLACES: usize = TURNS as usize;

    /// This id's place, below [`Self::PLACES`].
    pub(super) fn place(&self) -> usize {
        usize::from(self.nibble(DIGITS - 1))
    }

    /// Returns a number from 0 to below 1 that is evenly distributed over ids.
    pub(super) fn fraction(&self) -> f64 {
        let sum = (0..8).fold(0.0, |sum, at| sum * 16.0 + f64::from(self.nibble(at)));
        sum / f64::from(1_u32 << 16) / f64::from(1_u32 << 16)
    }

    fn nibble(&self, at: usize) -> u8 {
        let digit = self.0.get(at).map_or(0, |digit| char::from(*digit).to_digit(16).unwrap_or(0));
        u8::try_from(digit).unwrap_or(0)
    }
}

/// Without randomness, which every supported system provides, ids of two runs may be equal.
fn random_key() -> u64 {
    let mut bytes = [0; 8];
    if getrandom::fill(&mut bytes).is_err() {
        return 0;
    }
    u64::from_le_bytes(bytes)
}

impl FromStr for DecisionId {
    type Err = InvalidDecisionId;

    fn from_str(text: &str) -> Result<Self, InvalidDecisionId> {
        let bytes: [u8; DIGITS] = text.as_bytes().try_into().map_err(|_| InvalidDecisionId)?;
        let is_hex = bytes.iter().all(u8::is_ascii_hexdigit);
        is_hex.then(|| Self(bytes.map(|byte| byte.to_ascii_lowercase()))).ok_or(InvalidDecisionId)
    }
}

impl fmt::Display for DecisionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for DecisionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for DecisionId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}
