//! The headers of a request, in one allocation. Every request is kept for a while, and an allocation for each name and
//! value would cost more than the decision that it is kept for.

use serde::{Serialize, Serializer};

/// Lower-case names with their values, sorted by name. Each name and value ends with a NUL.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Headers(String);

/// Neither names nor values can contain it (RFC 9110, section 5.5). It is removed from made-up requests that do.
const END: char = '\0';

// === impl Headers ===

impl Headers {
    /// Repeated headers are joined with `, `.
    pub(crate) fn new<N: AsRef<str>, V: AsRef<str>>(headers: impl Iterator<Item = (N, V)>) -> Self {
        let mut sorted: Vec<(N, V)> = headers.collect();
        sorted.sort_by(|(one, _), (other, _)| lower(one.as_ref()).cmp(lower(other.as_ref())));
        let length = |(name, value): &(N, V)| name.as_ref().len() + value.as_ref().len() + 2;
        let mut text = String::with_capacity(sorted.iter().map(length).sum());
        let mut last = None;
        for (name, value) in &sorted {
            let (name, value) = (name.as_ref(), value.as_ref());
            if last.is_some_and(|last| name.eq_ignore_ascii_case(last)) {
                text.pop();
                text.push_str(", ");
            } else {
                text.extend(name.split(END).flat_map(str::chars).map(|letter| letter.to_ascii_lowercase()));
                text.push(END);
            }
            text.extend(value.split(END));
            text.push(END);
            last = Some(name);
        }
        Self(text)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        let mut texts = self.0.split_terminator(END);
        std::iter::from_fn(move || Some((texts.next()?, texts.next()?)))
    }

    pub fn get(&self, wanted: &str) -> Option<&str> {
        self.iter().find(|(name, _)| *name == wanted).map(|(_, value)| value)
    }

    /// The size of all names and values, in bytes.
    pub fn bytes(&self) -> usize {
        self.0.len()
    }
}

fn lower(name: &str) -> impl Iterator<Item = u8> {
    name.bytes().map(|byte| byte.to_ascii_lowercase())
}

impl Serialize for Headers {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}
