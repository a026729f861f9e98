//! The table of all calls: `NAME: Method "path" [parameter] (input) -> status Answer, "summary";`.

use gossamer_oci::Digest;
use serde_json::Value;

use super::{Call, Endpoint, Method, Segment, Segments};
use crate::api::openapi::Operation;
use crate::api::*;

/// Declares a constant for each call, and `OPERATIONS` with the schemas of all.
macro_rules! calls {
    ($(
        $name:ident: $method:ident $path:literal $([$parameter:ty])? $(($input:ty))?
            -> $status:literal $answer:ty, $summary:literal;
    )*) => {
        $(
            #[doc = $summary]
            pub const $name: Call<calls!(@type $($input)?), $answer, calls!(@type $($parameter)?)> =
                Call::new(calls!(@endpoint $method $path));

            const _: () = assert!(
                has_brace($path) != concat!($(stringify!($parameter))?).is_empty(),
                "a call has the type of a parameter exactly if its path has a parameter",
            );
        )*

        pub(in crate::api) const OPERATIONS: &[Operation] = &[$(
            Operation::new::<$answer>(calls!(@endpoint $method $path), $status, $summary)$(.taking::<$input>())?,
        )*];
    };
    (@endpoint $method:ident $path:literal) => {
        Endpoint { method: Method::$method, pattern: concat!("/api/v1/", $path) }
    };
    (@type) => { () };
    (@type $type:ty) => { $type };
}

const fn has_brace(path: &str) -> bool {
    let mut rest = path.as_bytes();
    while let [first, after @ ..] = rest {
        if *first == b'{' {
            return true;
        }
        rest = after;
    }
    false
}

calls! {
    VERSION: Get "version" -> 200 Version, "The version of the core. Open to all";
    OPENAPI: Get "openapi.json" -> 200 Value, "This document. Open to all";
    SESSION: Get "session" -> 200 Session, "Who sends the request. Open to all";
    BEGIN_SESSION: Post "session" -> 200 Session, "Exchanges the credentials of any user for a token";
    LOG_IN: Post "login" -> 200 Session,
        "Like a session, but an account's token lasts for `access.token_days_max`";
    END_SESSION: Delete "session" -> 200 Session, "Ends the session with which it is sent, at every core";
    BEGIN_SIGN_IN: Post "sso/begin" (BeginSignIn) -> 200 BegunSignIn, "Begins a single sign-on. Open to all";
    SIGN_IN_CALLBACK: Get "sso/callback" -> 303 Value,
        "Sends a browser on from the provider to the client. Open to all";
    FINISH_SIGN_IN: Post "sso/finish" (FinishSignIn) -> 200 Session,
        "Exchanges the provider's code for a session. Open to all";
    ACCESS_TOKENS: Get "access-tokens" (AccessTokensQuery) -> 200 AccessTokens,
        "Access tokens. Users see their own";
    CREATE_ACCESS_TOKEN: Post "access-tokens" (NewAccessToken) -> 201 AccessToken,
        "Creates an access token. Open to users";
    REVOKE_ACCESS_TOKEN: Delete "access-tokens/{id}" [Segment] -> 200 AccessToken,
        "Revokes an access token. Open to its owner";
    RESUME_ACCESS_TOKEN: Post "access-tokens/{id}/resume" [Segment] -> 200 AccessToken,
        "Takes a robot's token over from a creator who has left";
    EXCHANGE_TOKEN: Post "exchange" (ExchangeToken) -> 201 AccessToken,
        "Gives a robot's token for an OIDC token. Open to all";
    CHANGE_PASSWORD: Post "password" (ChangePassword) -> 200 ResourceChanges,
        "Changes one's own password. Open to all";
    USERS: Get "users" -> 200 Resources, "The users";
    USER: Get "users/{*name}" [Segment] -> 200 UserResource, "One user";
    PUT_USER: Put "users/{*name}" [Segment] (UserResource) -> 200 UserResource, "Creates or replaces a user";
    DELETE_USER: Delete "users/{*name}" [Segment] -> 200 ResourceChanges,
        "Deletes a user, who leaves teams, rules and readers";
    REBIND_USERS: Post "rebind-users" (RebindUsers) -> 200 ResourceChanges,
        "Gives names of single sign-on or of a directory, with their roles, to whoever signs in with them next";
    LOOK_UP_USER: Get "lookup-user" (UserLookupQuery) -> 200 UserLookup,
        "What a login with a name would find. Only for administrators";
    IMPORT_USERS: Post "import-users" (ImportUsers) -> 200 ResourceChanges,
        "Moves the users of a file into the catalog";
    TEAMS: Get "teams" -> 200 Resources, "The teams. Members see their own";
    TEAM: Get "teams/{*name}" [Segment] -> 200 TeamResource, "One team. Open to its members";
    PUT_TEAM: Put "teams/{*name}" [Segment] (TeamResource) -> 200 TeamResource,
        "Creates or replaces a team. Owners change members";
    DELETE_TEAM: Delete "teams/{*name}" [Segment] -> 200 ResourceChanges,
        "Deletes a team. Its repositories stay";
    RULES: Get "rules" -> 200 Resources, "The access rules";
    RULE: Get "rules/{*name}" [Segment] -> 200 RuleResource, "One rule";
    PUT_RULE: Put "rules/{*name}" [Segment] (RuleResource) -> 200 RuleResource, "Creates or replaces a rule";
    DELETE_RULE: Delete "rules/{*name}" [Segment] -> 200 ResourceChanges, "Deletes a rule";
    ALL_REPOSITORY_SETTINGS: Get "repository-settings" -> 200 Resources,
        "The repositories that have settings. Needs `configure`";
    REPOSITORY_SETTINGS: Get "repository-settings/{*name}" [Segment] -> 200 RepositoryResource,
        "The settings of one. Needs `configure`";
    PUT_REPOSITORY_SETTINGS: Put "repository-settings/{*name}" [Segment] (RepositoryResource) -> 200 RepositoryResource,
        "Replaces them. Needs `configure`";
    DELETE_REPOSITORY_SETTINGS: Delete "repository-settings/{*name}" [Segment] -> 200 ResourceChanges,
        "Resets them. The content stays";
    TRY_UPSTREAM: Post "try-upstream" (TryUpstream) -> 200 TriedUpstream,
        "Tries a repository's upstream. Needs `configure`";
    GUARDS: Get "guards" -> 200 Resources, "The guards. Users see those of their teams and repositories";
    GUARD: Get "guards/{*name}" [Segment] -> 200 GuardResource, "One guard, with its blocks and waivers";
    PUT_GUARD: Put "guards/{*name}" [Segment] (GuardResource) -> 200 GuardResource, "Replaces a guard";
    DELETE_GUARD: Delete "guards/{*name}" [Segment] -> 200 ResourceChanges, "Deletes a guard";
    COVERING_GUARDS: Get "covering-guards" (CoveringQuery) -> 200 Resources,
        "The guards of one repository. Open to its users";
    GUARD_WARNINGS: Get "guard-warnings" (GuardWarningsQuery) -> 200 GuardWarnings,
        "Where clients can get around a guard: at a group's members, or a mirror's upstream. Open to users";
    ADVISORIES: Get "advisories" -> 200 AdvisorySources, "The sources of advisories, and their state";
    AFFECTED: Get "affected" (AffectedQuery) -> 200 Affected,
        "What is stored and has a vulnerability or is refused. Open to users";
    WEBHOOKS: Get "webhooks" -> 200 Resources, "The webhooks. Owners see those of their teams";
    WEBHOOK: Get "webhooks/{*name}" [Segment] -> 200 WebhookResource, "One webhook";
    PUT_WEBHOOK: Put "webhooks/{*name}" [Segment] (WebhookResource) -> 200 WebhookResource,
        "Creates or replaces a webhook";
    DELETE_WEBHOOK: Delete "webhooks/{*name}" [Segment] -> 200 ResourceChanges, "Deletes a webhook";
    WEBHOOK_STATUS: Get "webhook-status/{*name}" [Segment] -> 200 WebhookStatus,
        "Whether its deliveries fail, and why";
    WEBHOOK_DELIVERIES: Get "webhook-deliveries/{*name}" [Segment] -> 200 WebhookDeliveries,
        "Its latest deliveries, with their answers";
    REPEAT_DELIVERY: Post "webhook-deliveries/{*name}" [Segment] (RepeatDelivery) -> 200 Redriven,
        "Sends one of them again";
    EXPORT: Get "export" (ExportQuery) -> 200 Resources,
        "What the catalog defines, without secrets. Members get their teams";
    APPLY: Post "apply" (ApplyResources) -> 200 ResourceChanges,
        "Changes many resources, or none. Open to owners";
    USAGE: Get "usage" (UsageQuery) -> 200 Usage,
        "What teams and repositories store. Members see their teams";
    USAGE_HISTORY: Get "usage/history" (UsageQuery) -> 200 UsageHistory,
        "The sum of that for each day of the last year";
    FORMATS: Get "content/formats" -> 200 Formats, "The formats that have joined. Open to all who may browse";
    CERTIFICATE: Get "certificate" -> 200 CoreCertificate,
        "The certificate that clients must trust. Open to all";
    ACTIVITY: Get "activity" (ActivityQuery) -> 200 Activity, "Who did what. Members see their teams";
    BROWSE: Get "browse" (RepositoriesQuery) -> 200 Repositories, "Searches repositories. Needs `list`";
    BROWSE_TAGS: Get "browse/{*name}" [Segments] (ArtifactsQuery) -> 200 Artifacts,
        "The tags of a repository. Needs `pull`";
    RELEASED_NAMES: Get "released/{*name}" [Segments] (ArtifactsQuery) -> 200 ReleasedNames,
        "The released names of a repository. Needs `pull`";
    CONTENT_REPOSITORIES: Get "content/repositories" (ContentRepositoriesQuery) -> 200 ContentRepositories,
        "Repositories as their users name them. Open to all who may pull";
    RESOLVE_NAME: Get "content/name" (ContentRepositoryQuery) -> 200 ResolvedName,
        "The kind, the verbs and the canonical spelling of a repository's name. Open to all";
    CONTENT_REPOSITORY: Get "content/repository" (ContentRepositoryQuery) -> 200 ContentRepository,
        "A repository's format, and the caller's rights. Needs `pull`";
    CONTENT_ENTRIES: Get "content/entries" (ContentEntriesQuery) -> 200 ContentEntries,
        "The tags, packages, versions or files of a repository. Needs `pull`";
    CONTENT_GROUPS: Get "content/groups" (ContentGroupsQuery) -> 200 ContentGroups,
        "The groups that serve a repository, as far as the caller may pull them. Needs `pull`";
    CREATE_DOWNLOAD_LINK: Post "content/links" (NewDownloadLink) -> 200 DownloadLink,
        "A short-lived link to a file. Needs `pull`";
    DOWNLOAD: Get "content/download" (DownloadQuery) -> 200 Value, "Where such a link leads. Open to all";
    LAST_SYNC: Get "last-sync" (LastSyncQuery) -> 200 LastSync,
        "How a cache's upstream has answered. Needs `pull`";
    ARTIFACT: Get "content/artifact" (ArtifactQuery) -> 200 ArtifactDetails, "One artifact. Needs `pull`";
    ARTIFACT_BLOB: Get "content/blob" (ArtifactBlobQuery) -> 200 Value,
        "A layer, such as an SBOM. Needs `pull`";
    SEARCH: Get "search" (SearchQuery) -> 200 SearchResults,
        "Finds names and digests that the caller may pull";
    DELETE_REPOSITORY: Delete "repositories/{*name}" [Segments] -> 202 DeletedRepository,
        "Deletes a repository with all that it has";
    PROMOTE_IMAGES: Post "images/promote" (PromoteImages) -> 200 CopiedImages,
        "Promotes images. Needs `pull` and `create`";
    SNAPSHOT_IMAGES: Post "images/snapshots" (SnapshotImages) -> 200 CopiedImages,
        "Takes a snapshot of images. Needs `pull` and `create`";
    DELETE_IMAGE_SNAPSHOT: Delete "images/snapshots/{*name}" [Segments] -> 200 DeletedRepository,
        "Deletes a snapshot of images. Needs `delete`";
    MEMBERS: Get "members" -> 200 Members, "The members of the cluster";
    TRAFFIC: Get "traffic" -> 200 Traffic, "How many requests each core has answered, by plugin";
    EVICT: Post "members/{node}/evict" [Segment] -> 200 Evicted, "Removes a node from the mesh";
    PLUGINS: Get "plugins" -> 200 Plugins, "What plugins have announced, and what became of it";
    REMOVE_PLUGIN: Delete "plugins/{name}" [Segment] -> 200 RemovedPlugin,
        "Drops the routes, plan, claims and lanes of a plugin";
    ALL_PLUGIN_SETTINGS: Get "plugin-settings" -> 200 Resources,
        "The plugins of the catalog. Needs `administer`";
    PLUGIN_SETTINGS: Get "plugin-settings/{*name}" [Segment] -> 200 PluginResource,
        "One of them. Needs `administer`";
    PUT_PLUGIN_SETTINGS: Put "plugin-settings/{*name}" [Segment] (PluginResource) -> 200 PluginResource,
        "Has agents run a plugin";
    DELETE_PLUGIN_SETTINGS: Delete "plugin-settings/{*name}" [Segment] -> 200 ResourceChanges,
        "Has agents stop it";
    ROLL_OUT_PLUGIN: Post "plugin-rollouts/{name}" [Segment] (PluginRollout) -> 200 PluginResource,
        "Begins, finishes or cancels a change of its settings";
    PLUGIN_LOG: Get "plugin-logs/{name}" [Segment] (PluginLogQuery) -> 200 PluginLog,
        "Its log on all agents. Needs `administer`";
    AGENTS: Get "agents" -> 200 AgentStates,
        "What each agent may run, and the state of the catalog's plugins there";
    PROCESSES: Get "processes" -> 200 Agents, "The processes and drivers of agents";
    ROUTES: Get "routes" -> 200 Routes, "The route table, and the cores whose tables differ";
    DOCTOR: Get "doctor" -> 200 Diagnosis, "The likely causes of problems";
    EXPLAIN: Get "explain" (ExplainQuery) -> 200 Explanation, "Decides a request without making it";
    DECISIONS: Get "decisions" (DecisionsQuery) -> 200 Decisions, "The recent decisions of this core";
    DECISION: Get "decisions/{id}" [Segment] (DecisionQuery) -> 200 Explanation,
        "A recent decision of any core";
    AUTHORITY: Get "ca" -> 200 Authority, "The certificate authority";
    ROTATE_AUTHORITY: Post "ca/rotate" -> 200 Authority, "Creates the next root";
    TOKENS: Get "tokens" -> 200 Tokens, "The tokens that still let a node join";
    CREATE_TOKEN: Post "tokens" (NewToken) -> 201 CreatedToken, "Creates a token with which nodes join";
    REVOKE_TOKEN: Delete "tokens/{id}" [Segment] -> 200 Revoked, "Revokes a token";
    POLICIES: Get "policies" -> 200 Policies, "The versions and rollouts of all plugins";
    POLICY: Get "policies/{plugin}" [Segment] -> 200 PolicyDetails,
        "Those of one plugin, with sources and shadows";
    CHANGE_POLICY: Post "policies/{plugin}" [Segment] (PolicyCommand) -> 200 Planned, "Changes a rollout";
    DIFF_POLICY: Get "policies/{plugin}/diff" [Segment] (DiffQuery) -> 200 Diff,
        "Compares two versions on recent requests";
    EVENTS: Get "events" (EventsQuery) -> 200 Events, "A page of the event log";
    EVENT: Get "events/{sequence}" [u64] -> 200 EventDetails, "One event, with its delivery";
    TAIL_EVENTS: Get "events/tail" (TailQuery) -> 200 Event,
        "Streams events, one per line, with empty lines while there is none";
    LANES: Get "events/lanes" (LanesQuery) -> 200 Lanes, "How far each subscriber has come";
    GIVE_UP: Post "events/lanes/give-up" (Lane) -> 202 GivenUp,
        "Resumes a held lane; its event becomes a dead letter";
    FORGET_SUBSCRIBER: Delete "events/subscribers/{name}" [Segment] -> 200 Forgotten,
        "Keeps no more events for a retired subscriber";
    REPLAY_EVENTS: Post "events/replay" (ReplayEvents) -> 200 Replayed, "Delivers up to 1 000 events again";
    VERIFY_EVENTS: Post "events/verify" (VerifyEvents) -> 200 Verified, "Checks up to 1 000 events";
    DEAD_LETTERS: Get "events/dead" (LettersQuery) -> 200 Letters, "Dead letters";
    REDRIVE_LETTERS: Post "events/dead/redrive" (ChosenLetters) -> 200 Redriven,
        "Delivers dead letters again";
    DROP_LETTERS: Post "events/dead/drop" (ChosenLetters) -> 200 Dropped, "Drops dead letters";
    COLLECT: Post "gc" (Collect) -> 200 Collection, "Collects garbage";
    CLEAN_UP: Post "clean-up" (CleanUp) -> 200 CleanedUp,
        "Tries or applies `keep` of images. Needs `configure`";
    DELETIONS: Get "deletions" (DeletionsQuery) -> 200 Deletions, "What can be brought back. Needs `delete`";
    UNDO_DELETIONS: Post "deletions/undo" (NamedDeletions) -> 200 UndoneDeletions,
        "Brings deletions back. Needs `delete`";
    DROP_DELETIONS: Post "deletions/drop" (NamedDeletions) -> 200 DroppedDeletions,
        "Drops deletions for good. Needs `delete`";
    UNDO_CLEAN_UP: Post "gc/undo/{*name}" [Segments] -> 200 Restored,
        "Restores what the last clean-up of one repository removed";
    UNDO_COLLECTION: Post "gc/undo" -> 200 Restored,
        "Restores the tags and manifests that the last collection removed";
    DAMAGED_BLOBS: Get "scrub" -> 200 DamagedBlobs, "The blobs that are damaged or missing";
    LOST_BLOBS: Get "scrub/lost" (LostQuery) -> 200 LostBlobs, "The next lost blobs, with what needs them";
    CHECK_BLOBS: Post "scrub/check" (CheckQuery) -> 200 CheckedBlobs,
        "Checks that the next blobs exist, or hashes them";
    CHECK_BLOB: Post "scrub/blobs/{digest}" [Digest] -> 200 LostBlobs,
        "Hashes a blob, and lists it if it is lost";
    STORE_BLOB: Put "scrub/blobs/{digest}" [Digest] -> 200 LostBlobs,
        "Stores the body as the content of a lost blob";
}
