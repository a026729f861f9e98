//! Resources, which are changed while the registry runs, and what teams use and do.
//!
//! A resource is read and replaced whole. What is read can be written back unchanged.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{GuardResource, PluginResource, RepositoryResource, WebhookResource};

requests! {
    #[serde(default)]
    struct UserResource {
        /// That of an account, or a principal such as `oidc/ISSUER/SUBJECT`, which can only be disabled.
        name: String,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        groups: Vec<String>,
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        disabled: bool,
        /// Never read. Without it and `password_hash`, the password stays.
        #[serde(skip_serializing_if = "Option::is_none")]
        password: Option<String>,
        /// Never read. A bcrypt or argon2id hash. `apply` uses it only for a user who has no password yet.
        #[serde(skip_serializing_if = "Option::is_none")]
        password_hash: Option<String>,
        /// Whether the user must change the password before logging in. It is written only together with one.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        password_is_temporary: bool,
        /// Only read.
        #[serde(skip_serializing_if = "Option::is_none")]
        has_password: Option<bool>,
        /// A write that has it is made only if the resource still has it. Empty for one that must not exist yet.
        #[serde(skip_serializing_if = "Option::is_none")]
        revision: Option<String>,
        /// Only read: `catalog`.
        #[serde(skip_serializing_if = "Option::is_none")]
        source: Option<String>,
    }

    #[serde(default)]
    struct TeamResource {
        name: String,
        /// Patterns that end in `/**`. By default the session's `team_patterns`.
        repositories: Vec<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        quota_bytes: Option<u64>,
        /// The role of each principal: `reader`, `developer`, `maintainer` or `owner`.
        members: BTreeMap<String, String>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        bindings: Vec<RobotBinding>,
        /// As for a user.
        #[serde(skip_serializing_if = "Option::is_none")]
        revision: Option<String>,
        /// Only read.
        #[serde(skip_serializing_if = "Option::is_none")]
        source: Option<String>,
    }

    /// The OIDC tokens that can be exchanged for a token of one of the team's robots.
    struct RobotBinding {
        /// Its name within the team.
        robot: String,
        /// The name of an entry in `access.issuers`.
        issuer: String,
        /// What a token must have. Values may contain `*` and `**`.
        claims: BTreeMap<String, String>,
    }

    /// Who may do what in which repositories.
    #[serde(default)]
    struct RuleResource {
        name: String,
        principals: Vec<String>,
        repositories: Vec<String>,
        actions: Vec<String>,
        /// As for a user.
        #[serde(skip_serializing_if = "Option::is_none")]
        revision: Option<String>,
        /// Only read: `catalog`.
        #[serde(skip_serializing_if = "Option::is_none")]
        source: Option<String>,
    }

    #[serde(default)]
    struct Resources {
        /// Says when they were exported, so that `apply` knows what has changed since.
        #[serde(skip_serializing_if = "Option::is_none")]
        stamp: Option<String>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        users: Vec<UserResource>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        teams: Vec<TeamResource>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        rules: Vec<RuleResource>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        repositories: Vec<RepositoryResource>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        webhooks: Vec<WebhookResource>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        guards: Vec<GuardResource>,
        /// The sources of advisories, by name. An administrator's export has them. `apply` removes none.
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        advisories: BTreeMap<String, gossamer_guards::source::Settings>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        plugins: Vec<PluginResource>,
    }

    #[serde(default)]
    struct ExportQuery {
        /// Whether the answer has a `stamp`.
        stamp: bool,
    }

    #[serde(default)]
    struct ApplyResources {
        resources: Resources,
        /// Also deletes the catalog's resources that are not named.
        prune: bool,
        dry_run: bool,
        /// The lines of a dry run's `undone` to which the caller agrees. The call undoes nothing else.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        undo: Vec<String>,
    }

    #[serde(default)]
    struct ImportUsers {
        /// The text of a file in the format of htpasswd. A line may have groups after a second colon.
        accounts: String,
        dry_run: bool,
    }

    struct RebindUsers {
        /// `oidc/ISSUER/SUBJECT` or `ldap/DIRECTORY/NAME`. In place of the last part, `*` stands for all names.
        name: String,
    }

    struct UserLookupQuery {
        /// As the user would type it.
        name: String,
    }

    struct ChangePassword {
        name: String,
        password: String,
        new_password: String,
    }

    struct ExchangeToken {
        /// `TEAM/NAME`.
        robot: String,
        /// The OIDC token.
        token: String,
        /// An hour, which is also the most.
        #[serde(skip_serializing_if = "Option::is_none")]
        ttl_seconds: Option<u64>,
    }

    struct UsageQuery {
        #[serde(skip_serializing_if = "Option::is_none")]
        team: Option<String>,
    }

    /// Without a team and a repository, everything.
    struct ActivityQuery {
        #[serde(skip_serializing_if = "Option::is_none")]
        team: Option<String>,
        /// Such as `shop/web` or `artifacts/npm/shop`.
        #[serde(skip_serializing_if = "Option::is_none")]
        repository: Option<String>,
        /// Part of a principal's name. With a filter, a page can be short or empty although it has a `next`.
        #[serde(skip_serializing_if = "Option::is_none")]
        user: Option<String>,
        /// Such as `delete`.
        #[serde(skip_serializing_if = "Option::is_none")]
        action: Option<String>,
        /// The `next` of the previous page.
        #[serde(skip_serializing_if = "Option::is_none")]
        before: Option<u64>,
        /// 50 by default, and at most 1 000.
        #[serde(skip_serializing_if = "Option::is_none")]
        limit: Option<usize>,
    }
}

answers! {
    /// What a call has changed, or would change in a dry run.
    struct ResourceChanges {
        changes: Vec<ResourceChange>,
        /// What the caller should know besides.
        notes: Vec<String>,
        /// For `apply`: the changes by other means that it undoes, one line each.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        undone: Vec<String>,
    }

    /// What a login with a name would find, as far as it gets. No password is checked.
    struct UserLookup {
        /// The name of the entry in `access.ldap`. None for a local user.
        directory: Option<String>,
        /// The URL of the server that has answered.
        server: Option<String>,
        /// The DN of the user.
        entry: Option<String>,
        principal: Option<String>,
        groups: Vec<String>,
        /// One sentence for each group of the entry that does not count, because another has the same name.
        groups_left_out: Vec<String>,
        /// By team.
        roles: BTreeMap<String, String>,
        may_administer: bool,
        /// `name`, `connect`, `service-account`, `search`, `filter`, `entry`, `groups` or `admit`.
        failed_step: Option<String>,
        /// Why that step fails.
        reason: Option<String>,
    }

    struct ResourceChange {
        /// `create`, `change` or `delete`, and for a user also `rebind`.
        action: String,
        /// `user`, `team`, `rule`, `repository`, `webhook`, `guard`, `plugin`, or `source` for one of advisories.
        kind: String,
        name: String,
        before: Option<Value>,
        after: Option<Value>,
    }

    struct Usage {
        teams: Vec<TeamUsage>,
        repositories: Vec<RepositoryUsage>,
        /// Of the disk with the blobs. None for a bucket.
        free_bytes: Option<u64>,
    }

    struct UsageHistory {
        /// One for each day of the last year on which a core ran, the oldest first.
        samples: Vec<UsageSample>,
    }

    struct UsageSample {
        /// In seconds since 1970.
        time: u64,
        bytes: u64,
    }

    struct TeamUsage {
        name: String,
        bytes: u64,
        quota_bytes: Option<u64>,
        downloads: u64,
    }

    struct RepositoryUsage {
        repository: String,
        team: Option<String>,
        /// A blob that is in several repositories counts in each.
        bytes: u64,
        /// Of what it still has.
        downloads: u64,
    }

    struct Activity {
        /// The newest first.
        entries: Vec<ActivityEntry>,
        next: Option<u64>,
        /// Whether the latest changes are still missing.
        is_behind: bool,
    }

    struct ActivityEntry {
        /// In seconds since 1970.
        time: u64,
        /// A principal.
        user: String,
        /// `publish`, `attach`, `configure`, `create`, `change`, `delete`, or `refuse` for a download that a guard has
        /// refused.
        action: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        team: Option<String>,
        /// `KIND/NAME`, if the entry is about a resource.
        #[serde(skip_serializing_if = "Option::is_none")]
        resource: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        repository: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        package: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        version: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        file: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        tag: Option<String>,
        /// A resource, a repository's settings, or the digest of a manifest.
        #[serde(skip_serializing_if = "Option::is_none")]
        before: Option<Value>,
        #[serde(skip_serializing_if = "Option::is_none")]
        after: Option<Value>,
    }
}
