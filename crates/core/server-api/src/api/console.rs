//! What the console offers to set up repositories and their clients.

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
}
