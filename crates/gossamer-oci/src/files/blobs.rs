//! The call that stores many small blobs. In its body, each follows its length, which has four bytes in big endian.

use super::Commit;

/// The body for these blobs, of which none has more than [`Commit::BYTES_MAX`].
pub fn encode(blobs: &[impl AsRef<[u8]>]) -> Vec<u8> {
    let mut body = Vec::new();
    for blob in blobs.iter().map(AsRef::as_ref) {
        body.extend_from_slice(&(blob.len() as u32).to_be_bytes());
        body.extend_from_slice(blob);
    }
    body
}

/// None if the body is cut off, or has more blobs than a commit has changes.
pub fn decode(mut body: &[u8]) -> Option<Vec<&[u8]>> {
    let mut blobs = Vec::new();
    while !body.is_empty() && blobs.len() < Commit::CHANGES_MAX {
        let (length, rest) = body.split_first_chunk()?;
        let (blob, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
        blobs.push(blob);
        body = rest;
    }
    body.is_empty().then_some(blobs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_is_read_whole_or_not_at_all() {
        let blobs: [&[u8]; 3] = [b"one", b"", b"three"];
        let body = encode(&blobs);
        assert_eq!(decode(&body).unwrap(), blobs);
        assert!((12..body.len()).all(|end| decode(&body[..end]).is_none()));
        assert_eq!(decode(&encode(&[b""; Commit::CHANGES_MAX + 1])), None);
    }
}
