//! The certificate authority, tokens for joining, and sessions of users.

answers! {
    /// Times are in seconds since 1970.
    struct Authority {
        is_root: bool,
        pin: String,
        not_after: i64,
        roots: Vec<String>,
        /// When the root before a rotation is no longer trusted.
        retires: Option<i64>,
        evicted: Vec<Eviction>,
        /// Only in the answer to a rotation: the join tokens that stop working before they expire.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        #[doc(hidden)]
        ending_tokens: Vec<Token>,
        /// Only in the answer to a rotation: the cores whose tokens are missing.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        #[doc(hidden)]
        unheard: Vec<String>,
    }

    struct Eviction {
        node: String,
        until: i64,
    }

    struct Evicted {
        evicted: Eviction,
    }

    /// The core returns the token only once.
    struct CreatedToken {
        token: String,
        id: String,
        plugin: Option<String>,
        role: String,
        ttl_seconds: u64,
        uses: Option<Uses>,
    }

    struct Tokens {
        tokens: Vec<Token>,
        /// The cores whose tokens are missing.
        unheard: Vec<String>,
    }

    struct Token {
        id: String,
        role: String,
        grants: Vec<String>,
        uses: Option<Uses>,
        used: u64,
        /// In seconds since 1970.
        expires: i64,
        /// The token works while the mesh trusts one of these roots. Empty for a token from before that was recorded.
        #[doc(hidden)]
        pins: Vec<String>,
        /// When a rotation of the root will end the token, if that is before it expires. In seconds since 1970.
        #[doc(hidden)]
        ends: Option<i64>,
        /// Whether a rotation of the root has ended the token.
        #[doc(hidden)]
        ended: bool,
    }

    struct Revoked {
        revoked: String,
    }
}

requests! {
    /// Exactly one of `plugin`, `core` and `agent` says what may join.
    struct NewToken {
        #[serde(skip_serializing_if = "Option::is_none")]
        plugin: Option<String>,
        #[serde(default)]
        core: bool,
        /// The plugins that its processes may join as. A name that ends in `*` is a prefix.
        #[serde(skip_serializing_if = "Option::is_none")]
        agent: Option<Vec<String>>,
        /// What the plugin may claim. One that ends in `*` is a prefix.
        #[serde(default)]
        media_types: Vec<String>,
        /// By default 900.
        #[serde(skip_serializing_if = "Option::is_none")]
        ttl_seconds: Option<u64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        uses: Option<Uses>,
    }
}

/// How many nodes may join with a token: a number, or `"unlimited"`.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
#[serde(untagged, expecting = "uses is a number from 1, or \"unlimited\"")]
pub enum Uses {
    Number(i64),
    Word(String),
}

impl std::fmt::Display for Uses {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Number(number) => number.fmt(f),
            Self::Word(word) => word.fmt(f),
        }
    }
}
