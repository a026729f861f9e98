//! Old packages have texts in Latin-1. The parser would replace their letters, so they are converted before it runs.

use super::headers::{ENTRY_BYTES, INTRODUCTION_BYTES, TEXT_KINDS, words};

/// The headers with every text of the main one, which begins at `start`, in UTF-8. None if they are so already.
pub(super) fn recode(headers: &[u8], start: usize) -> Option<Vec<u8>> {
    let [_, _, entries, _] = words(headers.get(start..)?)?;
    let index_start = start + INTRODUCTION_BYTES;
    let data_start = index_start + entries as usize * ENTRY_BYTES;
    let mut recoded = None::<Vec<u8>>;
    for place in (index_start..data_start).step_by(ENTRY_BYTES) {
        let [_, kind, offset, count] = words(headers.get(place..)?)?;
        let count = if TEXT_KINDS.contains(&kind) { count as usize } else { 0 };
        let texts =
            headers.get(data_start + offset as usize..)?.split_inclusive(|byte| *byte == 0).take(count);
        if texts.clone().all(|text| std::str::from_utf8(text).is_ok()) {
            continue;
        }
        let recoded = recoded.get_or_insert_with(|| headers.to_vec());
        set_length(recoded, place + 8, data_start)?;
        texts.for_each(|text| append(recoded, text));
        set_length(recoded, start + 12, data_start)?;
    }
    recoded
}

/// Writes the present length of the data into the word at `place`.
fn set_length(headers: &mut [u8], place: usize, data_start: usize) -> Option<()> {
    let length = u32::try_from(headers.len() - data_start).ok()?;
    headers.get_mut(place..place + 4)?.copy_from_slice(&length.to_be_bytes());
    Some(())
}

/// Like createrepo_c, this leaves out the bytes from 128 to 191, which more likely belong to another encoding.
fn append(to: &mut Vec<u8>, text: &[u8]) {
    if std::str::from_utf8(text).is_ok() {
        return to.extend_from_slice(text);
    }
    let letters: String =
        text.iter().filter(|byte| !(128..192).contains(*byte)).map(|byte| char::from(*byte)).collect();
    to.extend_from_slice(letters.as_bytes());
}
