//! Conflicts as the admin API returns them: a summary, and the details as fields.

use std::fmt::Display;

use serde::Serialize;

use crate::api::{Conflict, mirror};

pub(super) fn with_summaries<'a, T: Display + Serialize + 'a>(
    conflicts: impl IntoIterator<Item = &'a T>,
) -> Vec<Conflict> {
    conflicts
        .into_iter()
        .map(|conflict| Conflict { summary: conflict.to_string(), ..mirror(conflict) })
        .collect()
}
