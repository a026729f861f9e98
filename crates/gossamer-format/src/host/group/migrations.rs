//! Reads the further records that 0.4.0 has written for a name.
//!
//! When a name's owner had left a group, that release let another member take the name, and recorded that in a further
//! file. Builds rely on the last one.

use super::Group;
use super::member::Member;
use super::records::file_name;
use super::source::Mark;
use super::stored::{AllRecords, Stored};
use crate::Result;

/// The limit that 0.4.0 had.
const SUCCESSORS_MAX: usize = 16;

impl Group {
    /// Returns the record that counts, which is `stored` itself unless it has a successor.
    pub(super) async fn last_successor(
        &self,
        group: &Member,
        name: &str,
        mut stored: Stored,
        listed: Option<&AllRecords>,
    ) -> Result<Stored> {
        for _ in 0..SUCCESSORS_MAX {
            let Mark::Publisher(owner) = &stored.mark else { break };
            if stored.mark.find(&self.members, name).is_some() {
                break;
            }
            let file = file_name(&format!("{} {owner}", stored.file));
            let Some(successor) = self.record_in_file(group, &file, listed).await? else { break };
            stored = successor;
        }
        Ok(stored)
    }
}
