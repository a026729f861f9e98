//! Repositories as their users name them, and what they have.

use serde_json::Value;

answers! {
    /// What a name means. The repository need not exist.
    #[doc(hidden)]
    struct ResolvedName {
        /// The canonical spelling, such as `artifacts/npm/shop` for `npm/shop`.
        repository: String,
        /// The kind of the repository. Null for images.
        plugin: Option<String>,
        /// What the kind can do. Null if its plugin does not say.
        verbs: Option<Vec<String>>,
        /// What lists its content: `tags`, `packages` or `files`.
        view: String,
        /// The plugin's action `delete_file`, unless it deletes whole versions.
        delete_file: Option<String>,
        /// Whether the name, as it was given, is also that of an image that the caller may pull.
        is_also_image: bool,
        /// Whether images of that name have settings, from before there was such a plugin.
        has_image_settings: bool,
        /// Whether a repository of this kind copies all that its upstream has.
        mirrors: bool,
        /// For images, the settings that they can have without an upstream.
        settings_without_upstream: Vec<String>,
        /// The group of images that has this name, or that the name is below, if the caller may pull there.
        group: Option<String>,
        /// With `group`, the stored repository that answers for the name, if the caller may pull it too.
        member: Option<String>,
    }

    struct ContentRepositories {
        repositories: Vec<RepositorySummary>,
        /// The `offset` of the next page.
        next: Option<usize>,
        /// The core has reached a limit before it had read all.
        is_partial: bool,
    }

    struct RepositorySummary {
        /// Such as `team/app`, or `artifacts/npm/main` for all parts of a plugin's repository.
        repository: String,
        plugin: Option<String>,
        label: String,
        bytes: u64,
        pushed: Option<String>,
        /// Where its content comes from: `own`, `cache`, `mirror`, `group` or `snapshot`.
        #[doc(hidden)]
        source: Option<String>,
        /// The team that owns it. Visitors are not told.
        #[doc(hidden)]
        team: Option<String>,
        /// With `group`, its name in that group.
        #[doc(hidden)]
        name_in_group: Option<String>,
    }

    struct ContentRepository {
        repository: String,
        plugin: Option<String>,
        label: String,
        /// The rule `gossamer_presentation` of the plugin's policy.
        presentation: Option<Value>,
        /// Whether `anonymous` may pull all that the caller sees of it.
        is_public: bool,
        is_snapshot: bool,
        /// Whether it is a snapshot that is still being taken, or was interrupted.
        is_unfinished: bool,
        /// The caller's, out of `pull`, `create`, `update`, `delete`, `administer`, and below a plugin `deploy`.
        rights: Vec<String>,
        /// False if the caller has `create` in no repository of this plugin, as a promotion or a snapshot needs.
        may_copy: bool,
        /// Whether the caller may change its settings.
        #[doc(hidden)]
        may_configure: bool,
        /// As in the list of repositories.
        #[doc(hidden)]
        source: Option<String>,
        #[doc(hidden)]
        team: Option<String>,
    }

    struct ContentEntries {
        entries: Vec<ContentEntry>,
        /// Those that match the filter. Pages reach the first 10 000.
        total: usize,
        /// The `offset` of the next page.
        next: Option<usize>,
        /// What only another view has: the tags of attachments, or files without a version.
        others: usize,
        /// The core has reached a limit before it had read all.
        is_partial: bool,
    }

    struct ContentEntry {
        /// `tag`, `manifest`, `package`, `version`, `directory` or `file`.
        kind: String,
        name: String,
        /// For an index, of all that it lists.
        bytes: u64,
        pushed: Option<String>,
        /// The versions of a package, or the files of a version or a directory.
        count: Option<usize>,
        /// Count, size and time are those of a part.
        is_partial: bool,
        /// Of a package, the highest that was published here, or else the highest.
        version: Option<String>,
        /// This file, or all files of this package or version, are an upstream's.
        is_fetched: bool,
        /// With `tag`, where a tag or a file is in the registry.
        stored: Option<String>,
        tag: Option<String>,
        /// This and the following are those of a tag or a manifest.
        digest: Option<String>,
        artifact_type: Option<String>,
        platforms: Vec<String>,
        /// The artifact types of signatures, SBOMs and reports. They are not verified.
        attachments: Vec<String>,
        /// Who has first pushed the manifest here. Visitors are not told.
        #[doc(hidden)]
        pusher: Option<String>,
        #[doc(hidden)]
        last_download: Option<String>,
        /// With `members`, the repository that has the package.
        #[doc(hidden)]
        member: Option<String>,
    }
}

requests! {
    struct ContentRepositoriesQuery {
        /// Words that the name or the label contains.
        #[serde(skip_serializing_if = "Option::is_none")]
        filter: Option<String>,
        /// `newest`, the default, `oldest`, `name` or `largest`.
        #[serde(skip_serializing_if = "Option::is_none")]
        sort: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        offset: Option<usize>,
        /// Lists to the end in larger pages: empty for the first, and then the last name of the page before. It needs
        /// the order `name`.
        #[doc(hidden)]
        #[serde(skip_serializing_if = "Option::is_none")]
        after: Option<String>,
        /// Also lists the caches and groups of images, which store nothing under their own names.
        #[doc(hidden)]
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        prefixes: bool,
        /// Only those with this `source`.
        #[doc(hidden)]
        #[serde(skip_serializing_if = "Option::is_none")]
        source: Option<String>,
        /// Only those of this team.
        #[doc(hidden)]
        #[serde(skip_serializing_if = "Option::is_none")]
        team: Option<String>,
        /// Only those that this group of images can serve.
        #[doc(hidden)]
        #[serde(skip_serializing_if = "Option::is_none")]
        group: Option<String>,
    }

    struct ContentRepositoryQuery {
        repository: String,
    }

    struct ContentEntriesQuery {
        repository: String,
        /// `tags`, `attachments`, `untagged`, `packages` or `files`.
        view: String,
        /// With `packages`: lists the versions of this one.
        #[serde(skip_serializing_if = "Option::is_none")]
        package: Option<String>,
        /// With `package`: lists the files of this version.
        #[serde(skip_serializing_if = "Option::is_none")]
        version: Option<String>,
        /// With `files`.
        #[serde(skip_serializing_if = "Option::is_none")]
        directory: Option<String>,
        /// Words that the name contains.
        #[serde(skip_serializing_if = "Option::is_none")]
        filter: Option<String>,
        /// `newest`, the default, `oldest`, `name`, `version` for the highest first, or, except for images, `largest`.
        #[serde(skip_serializing_if = "Option::is_none")]
        sort: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        offset: Option<usize>,
        /// Lists to the end in larger pages: empty for the first, and then the last name of the page before. It needs
        /// the order `name` or `version`.
        #[doc(hidden)]
        #[serde(skip_serializing_if = "Option::is_none")]
        after: Option<String>,
        /// With `files`: only the file that has this path.
        #[doc(hidden)]
        #[serde(skip_serializing_if = "Option::is_none")]
        file: Option<String>,
        /// With `packages` or `files`: also lists those of the group's members that the caller may pull.
        #[doc(hidden)]
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        members: bool,
    }
}

impl ContentRepositoryQuery {
    #[doc(hidden)]
    pub fn of(repository: &str) -> Self {
        Self { repository: repository.to_owned() }
    }
}
