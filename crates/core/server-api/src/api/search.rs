//! The search over all repositories.

answers! {
    /// Only what the caller may pull counts, also for `cut` and `is_incomplete`.
    struct SearchResults {
        /// The best first.
        matches: Vec<SearchMatch>,
        /// The kinds that have more matches.
        cut: Vec<String>,
        /// Whether some names were not searched, as shortly after a start or an upgrade.
        is_incomplete: bool,
    }

    struct SearchMatch {
        /// `repository`, `package`, `version`, `tag`, `file`, or `manifest` for one without a tag.
        kind: String,
        /// That of the repository, package, tag or file, or the digest of the manifest.
        name: String,
        /// Of the package `name`.
        version: Option<String>,
        repository: String,
        /// The name of the repository's format.
        label: String,
        /// Where the registry has the tag, file or manifest.
        stored: Option<String>,
        /// The tag there. That of a file is often a hash.
        tag: Option<String>,
        /// Of a file's content, or else of the manifest.
        digest: Option<String>,
        /// Of a file.
        bytes: Option<u64>,
        /// The beginning of what a package says of itself.
        #[doc(hidden)]
        description: Option<String>,
    }
}

requests! {
    struct SearchQuery {
        /// Parts of names, words of descriptions, a reference such as `team/app:1.2`, or at least 6 digits from the beginning of a digest.
        words: String,
        /// Only matches of this kind.
        #[serde(skip_serializing_if = "Option::is_none")]
        kind: Option<String>,
        /// Matches of each kind: 20 by default, and at most 500.
        #[serde(skip_serializing_if = "Option::is_none")]
        limit: Option<usize>,
    }
}
