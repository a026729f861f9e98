//! What the console offers to set up repositories and their clients, and to download files.

answers! {
    struct Formats {
        /// The plugins that say how the console shows them.
        formats: Vec<FormatSummary>,
        /// False if no rule or role lets the caller create anything.
        may_create: bool,
    }

    struct FormatSummary {
        plugin: String,
        label: String,
        /// False if its repositories are records, as those of jobs are.
        has_content: bool,
    }

    struct CoreCertificate {
        /// The core's certificate in PEM. None without TLS, or if it comes with those of its issuers.
        pem: Option<String>,
    }

    struct ContentGroups {
        /// The most useful first: those of the caller's teams, and of these the one with the most members.
        groups: Vec<ContentGroup>,
        /// The core has reached a limit before it had read all.
        is_partial: bool,
    }

    struct ContentGroup {
        repository: String,
        /// For images, the name that they have in the group.
        name_in_group: Option<String>,
    }

    struct DownloadLink {
        /// Relative to the core's address. It needs no login, and is good for only this file.
        path: String,
        /// Within which the download must begin. 0 for a visitor, whose link has no token and does not expire.
        seconds: u64,
    }
}

requests! {
    struct ContentGroupsQuery {
        /// A member, also of a nested group.
        repository: String,
        /// Leaves out the groups that include the member only for other names.
        #[serde(skip_serializing_if = "Option::is_none")]
        package: Option<String>,
    }

    struct NewDownloadLink {
        stored: String,
        /// The digest of the file's content.
        digest: String,
        /// Under which a browser saves it.
        name: String,
    }

    struct DownloadQuery {
        stored: String,
        digest: String,
        name: String,
        /// Stands for a login. Visitors have none.
        #[serde(skip_serializing_if = "Option::is_none")]
        token: Option<String>,
    }
}
