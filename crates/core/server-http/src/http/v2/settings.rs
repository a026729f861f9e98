//! Settings for what the specification leaves to the registry.

/// Part of the `[registry]` table.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// Whether blobs, manifests and tags can be deleted. If not, every delete is answered 405.
    pub deletes: bool,
    /// The minimum size of chunks that clients are asked for (`OCI-Chunk-Min-Length`). Smaller chunks are accepted too.
    pub chunk_bytes_min: Option<u64>,
    /// Bytes of a refused request's body that are read so that the client can receive the response.
    pub refused_bytes_max: u64,
    /// How long a refused request may take to send them, in milliseconds.
    pub refused_ms_max: u64,
}

// === impl Settings ===

impl Default for Settings {
    fn default() -> Self {
        Self { deletes: true, chunk_bytes_min: None, refused_bytes_max: 128 << 20, refused_ms_max: 15_000 }
    }
}
