//! One artifact with all that is known of it. Times are in RFC 3339.

use std::collections::BTreeMap;

use serde_json::Value;

answers! {
    /// An image, an index, another OCI artifact, or a plugin's file.
    struct ArtifactDetails {
        /// As its users name it.
        repository: String,
        /// The name in the registry.
        stored: String,
        /// That of the manifest.
        digest: String,
        media_type: String,
        /// Its `artifactType`, else the media type of its config.
        artifact_type: Option<String>,
        tags: Vec<String>,
        /// The digests of the indexes that list it.
        indexes: Vec<String>,
        file: Option<ArtifactFile>,
        push: ArtifactPush,
        /// When the tag that was asked for was last pushed.
        tagged: Option<String>,
        downloads: u64,
        last_download: Option<String>,
        admission: ArtifactAdmission,
        /// Null unless the user may pull it.
        content: Option<ArtifactContent>,
        /// Its own, and those of its indexes.
        attachments: Vec<ArtifactAttachment>,
        /// Whether the core has keys with which it verifies signatures.
        has_keys: bool,
        /// Whether it is in a pull-through cache, whose upstream may have more.
        is_cached: bool,
        /// A sentence for each thing that this answer leaves out.
        omissions: Vec<String>,
    }

    struct ArtifactFile {
        name: String,
        /// That of the content.
        digest: String,
        bytes: u64,
        package: Option<String>,
        version: Option<String>,
        /// Whether its tag follows from its name. If not, that name may lead to another file.
        is_named: bool,
    }

    /// The first push to this repository. If that was not recorded, the last one.
    struct ArtifactPush {
        time: Option<String>,
        is_recorded: bool,
        /// Visitors get null.
        principal: Option<String>,
        /// The one that acted for the principal.
        plugin: Option<String>,
    }

    /// What the admission policy says to a pull by this user.
    struct ArtifactAdmission {
        /// `no_policy`, `admitted`, `refused`, or `failed` if the policy could not decide.
        verdict: String,
        reason: Option<String>,
    }

    struct ArtifactContent {
        /// Of the config and the layers.
        bytes: u64,
        /// Such as `linux/arm64/v8`.
        platform: Option<String>,
        /// The digest of what it is attached to.
        subject: Option<String>,
        manifests: Vec<ArtifactPlatform>,
        layers: Vec<ArtifactLayer>,
        labels: BTreeMap<String, String>,
        annotations: BTreeMap<String, String>,
        /// What the format has recorded of a file, or what a config says, such as an image's command.
        facts: BTreeMap<String, Value>,
    }

    /// A manifest that an index lists.
    struct ArtifactPlatform {
        digest: String,
        platform: Option<String>,
        /// Null if it is not stored, or not admitted.
        bytes: Option<u64>,
        /// Null if it is not stored.
        admission: Option<ArtifactAdmission>,
    }

    struct ArtifactLayer {
        digest: String,
        media_type: String,
        bytes: u64,
        title: Option<String>,
        /// The step of the build that has made it.
        created_by: Option<String>,
    }

    /// One layer of a referrer, of one of cosign's tags, or of an attestation in an index.
    struct ArtifactAttachment {
        /// `signature`, `sbom`, `attestation` or `report`, which is all else.
        kind: String,
        manifest: String,
        /// The digest of what it is about: the artifact, an index above it, or one of its platforms.
        subject: String,
        /// The names in `admission.keys` of the keys that have signed it. Without any, it is only a claim.
        verified_by: Vec<String>,
        push: ArtifactPush,
        /// Of the attachment itself. Unless it may be pulled, the following are empty.
        admission: ArtifactAdmission,
        /// The type of its predicate, artifact or layer.
        content_type: Option<String>,
        layer: Option<ArtifactLayer>,
        annotations: BTreeMap<String, String>,
    }
}

requests! {
    /// Has either `tag` or `digest`.
    struct ArtifactQuery {
        /// The name in the registry, such as `team/app` or `artifacts/npm/main/files`.
        stored: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        tag: Option<String>,
        /// That of the manifest.
        #[serde(skip_serializing_if = "Option::is_none")]
        digest: Option<String>,
        /// One of the manifest's files.
        #[serde(skip_serializing_if = "Option::is_none")]
        name: Option<String>,
    }

    struct ArtifactBlobQuery {
        stored: String,
        /// That of the layer.
        digest: String,
    }
}
