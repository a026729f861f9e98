//! Names as lines of one text, in which words are found quickly.

use memchr::memmem::Finder;
use memchr::{memchr, memchr_iter, memrchr};

/// Bytes of text for each byte of its filter.
const TEXT_PER_FILTER: usize = 16;

/// What is looked for within one line.
pub(super) struct Needle {
    finder: Finder<'static>,
    trigrams: Vec<usize>,
}

pub(super) struct Lines {
    text: Box<[u8]>,
    /// For each line, that of its tag.
    sequences: Box<[u64]>,
    /// A Bloom filter of the text's trigrams, so that most texts need not be read. It is never empty.
    filter: Box<[u8]>,
}

fn trigrams(text: &[u8], mut each: impl FnMut(usize)) {
    let mut rest = text;
    while let [first, next @ ..] = rest
        && let [second, third, ..] = next
    {
        let trigram = u32::from_le_bytes([*first, *second, *third, 0]);
        each((trigram.wrapping_mul(0x9e37_79b1) >> 10) as usize);
        rest = next;
    }
}

// === impl Needle ===

impl Needle {
    pub(super) fn new(text: &str) -> Self {
        let mut hashes = Vec::new();
        trigrams(text.as_bytes(), |hash| hashes.push(hash));
        Self { finder: Finder::new(text).into_owned(), trigrams: hashes }
    }

    pub(super) fn is_in(&self, line: &[u8]) -> bool {
        self.finder.find(line).is_some()
    }
}

// === impl Lines ===

impl Lines {
    /// Each line ends with its only line break.
    pub(super) fn new(lines: &[(u64, String)]) -> Self {
        let text: String = lines.iter().map(|(_, line)| line.as_str()).collect();
        let length = text.len() / TEXT_PER_FILTER + 8;
        let mut filter = vec![0; length].into_boxed_slice();
        trigrams(text.as_bytes(), |hash| {
            if let Some(byte) = filter.get_mut(hash / 8 % length) {
                *byte |= 1 << (hash % 8);
            }
        });
        Self {
            text: text.as_bytes().into(),
            sequences: lines.iter().map(|(sequence, _)| *sequence).collect(),
            filter,
        }
    }

    pub(super) fn bytes(&self) -> usize {
        size_of::<Self>() + self.text.len() + size_of_val(&*self.sequences) + self.filter.len()
    }

    /// The lines that have all needles, in their order.
    pub(super) fn matching<'a>(
        &'a self,
        needles: &'a [&'a Needle],
    ) -> impl Iterator<Item = (u64, &'a [u8])> + Send {
        let mut leading = needles.last().filter(|_| needles.iter().all(|needle| self.may_have(needle)));
        let mut end = 0;
        std::iter::from_fn(move || {
            loop {
                let at = end + leading?.finder.find(self.text.get(end..)?)?;
                let (before, after) = self.text.split_at_checked(at)?;
                let start = memrchr(b'\n', before).map_or(0, |previous| previous + 1);
                end = at + memchr(b'\n', after)? + 1;
                let line = self.text.get(start..end)?;
                match needles.iter().find(|needle| !needle.is_in(line)) {
                    // It is probably the rarer one.
                    Some(missing) => leading = Some(missing),
                    None => return Some((*self.sequences.get(memchr_iter(b'\n', before).count())?, line)),
                }
            }
        })
    }

    fn may_have(&self, needle: &Needle) -> bool {
        let is_set = |hash: &usize| {
            self.filter.get(hash / 8 % self.filter.len()).is_some_and(|byte| byte & (1 << (hash % 8)) != 0)
        };
        needle.trigrams.iter().all(is_set)
    }
}
