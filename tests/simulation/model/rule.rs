//! The rules by which the model refuses a step.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::names::words;

words!(Rule {
    Right = "a right is missing",
    Role = "the role is too low",
    Administrator = "that is for administrators",
    Quota = "the quota is full",
    Guard = "a guard refuses it",
    LosesImmutable = "a tag is immutable",
    Immutable = "the tag is immutable",
    MissingPlatform = "a platform is missing",
    ListedPlatform = "an index lists it",
    Released = "a released name keeps its digest",
    NpmOnce = "npm takes each version once",
    OtherMember = "another member has published the name",
    SourceGone = "the name's source has left the group",
    Hides = "it would hide what the upstream has served",
    ReplacesServed = "it would replace a version that the upstream has served",
    Member = "a group includes it",
    EmptyGroup = "the group stores nothing",
    Follower = "it takes content only from its upstream",
    NoMirror = "it is no mirror",
    EmptyUpstream = "the upstream has nothing",
    Snapshot = "it is a snapshot",
    NoSnapshot = "it is no snapshot",
    OtherSnapshot = "it is the snapshot of another repository",
    CleanUpOfSnapshot = "a snapshot keeps all that it has",
    Unpublished = "it is not published here",
    NoImage = "there is no such image",
    NotInSource = "the source has not published it",
    NeedsForce = "the target has other content",
    ForeignAttachments = "the attachments do not name the target's upload",
    TooOld = "the clean-up would delete it at once",
    TooOldToPromote = "the clean-up would delete it",
    NotDeleted = "it was not deleted",
    Newer = "something newer has the name",
});
