//! Verifies RSASSA-PSS (RFC 8017, 8.1.2 and 9.1.2). OPA accepts a salt of any length; the crypto provider only one as
//! long as the hash. Nothing here is secret.

use aws_lc_rs::digest::{Algorithm, digest};
use num_bigint::BigUint;

pub(super) fn verify(
    n: &BigUint,
    e: &BigUint,
    hash: &'static Algorithm,
    message: &str,
    signature: &[u8],
) -> bool {
    let (number, bits) = (BigUint::from_bytes_be(signature), n.bits() - 1);
    if signature.len() as u64 != n.bits().div_ceil(8) || number >= *n {
        return false;
    }
    let opened = number.modpow(e, n);
    if opened.bits() > bits {
        return false;
    }
    let mut encoded = opened.to_bytes_le();
    encoded.resize(usize::try_from(bits.div_ceil(8)).unwrap_or(0), 0);
    encoded.reverse();
    let Some((0xbc, encoded)) = encoded.split_last() else { return false };
    let Some(length) = encoded.len().checked_sub(hash.output_len()) else { return false };
    let (masked, expected) = encoded.split_at(length);
    let mask = (0u32..)
        .flat_map(|counter| digest(hash, &[expected, &counter.to_be_bytes()].concat()).as_ref().to_vec());
    let mut block: Vec<u8> = masked.iter().zip(mask).map(|(byte, mask)| byte ^ mask).collect();
    if let Some(first) = block.first_mut() {
        *first &= 0xff >> (bits.next_multiple_of(8) - bits);
    }
    let zeros = block.iter().take_while(|byte| **byte == 0).count();
    let Some((1, salt)) = block.split_at(zeros).1.split_first() else { return false };
    digest(hash, &[&[0; 8], digest(hash, message.as_bytes()).as_ref(), salt].concat()).as_ref() == expected
}
