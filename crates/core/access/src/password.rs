//! Hashed passwords: bcrypt or argon2id, in the notation of accounts files.

use std::fmt;
use std::str::FromStr;

use argon2::password_hash::PasswordHasher as _;
use argon2::password_hash::phc::{Output, PasswordHash};
use argon2::{Algorithm, Argon2, Block, Params, Version};

/// Longer passwords are refused without hashing: nobody types them, and hashing them is expensive.
pub const PASSWORD_BYTES_MAX: usize = 1024;

/// The least that NIST SP 800-63B allows for a password that people choose.
pub const CHARACTERS_MIN: usize = 8;

pub fn is_short(password: &str) -> bool {
    password.chars().count() < CHARACTERS_MIN
}

/// The length that bcrypt uses, without the NUL at the end. It would ignore the rest, so longer passwords get argon2id.
const BCRYPT_BYTES_MAX: usize = 71;

/// Accepted costs of bcrypt. Below this range a hash is guessed quickly; each step doubles the time, and 15 takes two
/// seconds.
const BCRYPT_COSTS: std::ops::RangeInclusive<u32> = 4..=15;

/// The cost of new bcrypt hashes: about 100 ms.
const BCRYPT_COST: u32 = 11;

/// Maximum KiB, passes and lanes of argon2id, so that a line of a file cannot take up all memory or time.
const ARGON2_MEMORY_MAX: u32 = 256 * 1024;
const ARGON2_PASSES_MAX: u32 = 16;
const ARGON2_LANES_MAX: u32 = 16;

/// Reserved for each check, of which only the used part is touched. glibc always returns a buffer above 32 MiB to the
/// system. Smaller aligned ones it keeps and often cannot reuse, so that a few dozen logins would leave 200 MiB behind.
const ARGON2_RESERVED_BLOCKS: usize = 33 * 1024;

/// How a password is hashed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Scheme {
    /// OWASP's recommendation: 19 MiB, two passes.
    #[default]
    Argon2id,
    /// For files that other servers also read.
    Bcrypt,
}

/// A hashed password. It is printed only by [`HashedPassword::as_str`].
#[derive(Clone, PartialEq, Eq)]
pub struct HashedPassword {
    text: String,
    scheme: Scheme,
}

/// Why a text is not a supported password hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidHash {
    #[error("only bcrypt ($2a$, $2b$, $2y$) and argon2id ($argon2id$) hashes are supported")]
    Scheme,
    #[error("the hash is malformed")]
    Malformed,
    #[error("the cost of the hash is too high, or too low to be secure")]
    Cost,
}

/// Why a password cannot be hashed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PasswordRefused {
    #[error("a password cannot be empty")]
    Empty,
    #[error("a password may have at most {0} bytes")]
    TooLong(usize),
    #[error("cannot hash the password")]
    Hash,
}

// === impl HashedPassword ===

impl HashedPassword {
    /// Hashes `password` with a fresh salt. Takes about 20 to 100 ms.
    pub fn of(password: &str, scheme: Scheme) -> Result<Self, PasswordRefused> {
        let limit = match scheme {
            Scheme::Argon2id => PASSWORD_BYTES_MAX,
            Scheme::Bcrypt => BCRYPT_BYTES_MAX,
        };
        match password.len() {
            0 => return Err(PasswordRefused::Empty),
            length if length > limit => return Err(PasswordRefused::TooLong(limit)),
            _ => {}
        }
        let text = match scheme {
            Scheme::Argon2id => {
                let hash = Argon2::default().hash_password(password.as_bytes());
                hash.map_err(|_| PasswordRefused::Hash)?.to_string()
            }
            Scheme::Bcrypt => {
                bcrypt::non_truncating_hash(password, BCRYPT_COST).map_err(|_| PasswordRefused::Hash)?
            }
        };
        Ok(Self { text, scheme })
    }

    /// Whether this is the hash of `password`. Takes as long as the cost of the hash demands.
    pub fn is_of(&self, password: &str) -> bool {
        if password.len() > PASSWORD_BYTES_MAX {
            return false;
        }
        match self.scheme {
            Scheme::Bcrypt => bcrypt::non_truncating_verify(password, &self.text).unwrap_or(false),
            Scheme::Argon2id => verify_argon2(password, &self.text).unwrap_or(false),
        }
    }

    pub fn as_str(&self) -> &str {
        &self.text
    }

    pub fn scheme(&self) -> Scheme {
        self.scheme
    }
}

impl FromStr for HashedPassword {
    type Err = InvalidHash;

    fn from_str(text: &str) -> Result<Self, InvalidHash> {
        let scheme = if ["$2a$", "$2b$", "$2y$"].iter().any(|prefix| text.starts_with(prefix)) {
            check_bcrypt(text)?;
            Scheme::Bcrypt
        } else if text.starts_with("$argon2id$") {
            check_argon2(text)?;
            Scheme::Argon2id
        } else {
            return Err(InvalidHash::Scheme);
        };
        Ok(Self { text: text.to_owned(), scheme })
    }
}

impl fmt::Debug for HashedPassword {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "HashedPassword({:?})", self.scheme)
    }
}

/// Like the library's `verify_password`, but with memory of our own.
fn verify_argon2(password: &str, text: &str) -> Option<bool> {
    let hash = PasswordHash::new(text).ok()?;
    let (params, salt, expected) = (Params::try_from(&hash).ok()?, hash.salt?, hash.hash?);
    let version = hash.version.map_or(Ok(Version::default()), Version::try_from).ok()?;
    let mut memory = Vec::new();
    memory.try_reserve_exact(params.block_count().max(ARGON2_RESERVED_BLOCKS)).ok()?;
    memory.resize(params.block_count(), Block::new());
    let mut computed = vec![0; expected.len()];
    Argon2::new(Algorithm::Argon2id, version, params)
        .hash_password_into_with_memory(password.as_bytes(), &salt, &mut computed, memory)
        .ok()?;
    // Outputs are compared in constant time.
    Some(Output::new(&computed).ok()? == expected)
}

fn check_bcrypt(text: &str) -> Result<(), InvalidHash> {
    let parts: bcrypt::HashParts = text.parse().map_err(|_| InvalidHash::Malformed)?;
    if BCRYPT_COSTS.contains(&parts.get_cost()) { Ok(()) } else { Err(InvalidHash::Cost) }
}

fn check_argon2(text: &str) -> Result<(), InvalidHash> {
    let hash = PasswordHash::new(text).map_err(|_| InvalidHash::Malformed)?;
    let (params, Some(_), Some(_)) = (Params::try_from(&hash), hash.salt, hash.hash) else {
        return Err(InvalidHash::Malformed);
    };
    let params = params.map_err(|_| InvalidHash::Malformed)?;
    let bearable = params.m_cost() <= ARGON2_MEMORY_MAX
        && params.t_cost() <= ARGON2_PASSES_MAX
        && params.p_cost() <= ARGON2_LANES_MAX;
    if bearable { Ok(()) } else { Err(InvalidHash::Cost) }
}

#[cfg(test)]
mod tests;
