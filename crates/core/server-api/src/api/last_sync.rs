//! What a cache of images knows about its upstream.

requests! {
    struct LastSyncQuery {
        repository: String,
    }
}

answers! {
    struct LastSync {
        /// None if the repository is in no cache.
        sync_status: Option<CacheStatus>,
    }

    /// What this core has seen of one repository's upstream since it started. Times are in RFC 3339.
    struct CacheStatus {
        success_time: Option<String>,
        error_time: Option<String>,
        /// The last error, also if a success has followed.
        sync_error: Option<String>,
    }
}
