//! The admin API in OpenAPI 3.1, generated from its types.

use schemars::generate::{SchemaGenerator, SchemaSettings};
use schemars::transform::{ReplaceBoolSchemas, Transform as _};
use schemars::{JsonSchema, Schema};
use serde_json::{Map, Value, json};

use super::*;

type Describe = fn(&mut SchemaGenerator) -> Schema;

/// One call, as `METHOD PATH STATUS`. Its input is the query of a `GET`, and the body of any other.
struct Operation(&'static str, &'static str, Option<Describe>, Describe);

const fn plain<T: JsonSchema>(call: &'static str, summary: &'static str) -> Operation {
    Operation(call, summary, None, SchemaGenerator::subschema_for::<T>)
}

const fn with<I: JsonSchema, T: JsonSchema>(call: &'static str, summary: &'static str) -> Operation {
    Operation(call, summary, Some(I::json_schema), SchemaGenerator::subschema_for::<T>)
}

const OPERATIONS: &[Operation] = &[
    plain::<Version>("get version 200", "The version of the core. Open to all"),
    plain::<Value>("get openapi.json 200", "This document. Open to all"),
    plain::<Session>("get session 200", "Who sends the request. Open to all"),
    plain::<Session>("post session 200", "Exchanges the credentials of any user for a token"),
    plain::<Session>(
        "post login 200",
        "Like a session, but an account's token lasts for `access.token_days_max`",
    ),
    plain::<Session>("delete session 200", "Ends the session with which it is sent, at every core"),
    with::<BeginSignIn, BegunSignIn>("post sso/begin 200", "Begins a single sign-on. Open to all"),
    plain::<Value>("get sso/callback 303", "Sends a browser on from the provider to the client. Open to all"),
    with::<FinishSignIn, Session>(
        "post sso/finish 200",
        "Exchanges the provider's code for a session. Open to all",
    ),
    with::<AccessTokensQuery, AccessTokens>("get access-tokens 200", "Access tokens. Users see their own"),
    with::<NewAccessToken, AccessToken>("post access-tokens 201", "Creates an access token. Open to users"),
    plain::<AccessToken>("delete access-tokens/{id} 200", "Revokes an access token. Open to its owner"),
    plain::<AccessToken>(
        "post access-tokens/{id}/resume 200",
        "Takes a robot's token over from a creator who has left",
    ),
    with::<ExchangeToken, AccessToken>(
        "post exchange 201",
        "Gives a robot's token for an OIDC token. Open to all",
    ),
    with::<ChangePassword, ResourceChanges>("post password 200", "Changes one's own password. Open to all"),
    plain::<Resources>("get users 200", "The users"),
    plain::<UserResource>("get users/{name} 200", "One user"),
    with::<UserResource, UserResource>("put users/{name} 200", "Creates or replaces a user"),
    plain::<ResourceChanges>(
        "delete users/{name} 200",
        "Deletes a user, who leaves teams, rules and readers",
    ),
    with::<RebindUsers, ResourceChanges>(
        "post rebind-users 200",
        "Gives names of single sign-on or of a directory, with their roles, to whoever signs in with them next",
    ),
    with::<UserLookupQuery, UserLookup>(
        "get lookup-user 200",
        "What a login with a name would find. Only for administrators",
    ),
    with::<ImportUsers, ResourceChanges>(
        "post import-users 200",
        "Moves the users of a file into the catalog",
    ),
    plain::<Resources>("get teams 200", "The teams. Members see their own"),
    plain::<TeamResource>("get teams/{name} 200", "One team. Open to its members"),
    with::<TeamResource, TeamResource>(
        "put teams/{name} 200",
        "Creates or replaces a team. Owners change members",
    ),
    plain::<ResourceChanges>("delete teams/{name} 200", "Deletes a team. Its repositories stay"),
    plain::<Resources>("get rules 200", "The access rules"),
    plain::<RuleResource>("get rules/{name} 200", "One rule"),
    with::<RuleResource, RuleResource>("put rules/{name} 200", "Creates or replaces a rule"),
    plain::<ResourceChanges>("delete rules/{name} 200", "Deletes a rule"),
    plain::<Resources>(
        "get repository-settings 200",
        "The repositories that have settings. Needs `configure`",
    ),
    plain::<RepositoryResource>(
        "get repository-settings/{name} 200",
        "The settings of one. Needs `configure`",
    ),
    with::<RepositoryResource, RepositoryResource>(
        "put repository-settings/{name} 200",
        "Replaces them. Needs `configure`",
    ),
    plain::<ResourceChanges>("delete repository-settings/{name} 200", "Resets them. The content stays"),
    with::<TryUpstream, TriedUpstream>(
        "post try-upstream 200",
        "Tries a repository's upstream. Needs `configure`",
    ),
    plain::<Resources>("get guards 200", "The guards. Users see those of their teams and repositories"),
    plain::<GuardResource>("get guards/{name} 200", "One guard, with its blocks and waivers"),
    with::<GuardResource, GuardResource>("put guards/{name} 200", "Replaces a guard"),
    plain::<ResourceChanges>("delete guards/{name} 200", "Deletes a guard"),
    with::<CoveringQuery, Resources>(
        "get covering-guards 200",
        "The guards of one repository. Open to its users",
    ),
    with::<GuardWarningsQuery, GuardWarnings>(
        "get guard-warnings 200",
        "Where clients can get around a guard: at a group's members, or a mirror's upstream. Open to users",
    ),
    plain::<AdvisorySources>("get advisories 200", "The sources of advisories, and their state"),
    with::<AffectedQuery, Affected>(
        "get affected 200",
        "What is stored and has a vulnerability or is refused. Open to users",
    ),
    plain::<Resources>("get webhooks 200", "The webhooks. Owners see those of their teams"),
    plain::<WebhookResource>("get webhooks/{name} 200", "One webhook"),
    with::<WebhookResource, WebhookResource>("put webhooks/{name} 200", "Creates or replaces a webhook"),
    plain::<ResourceChanges>("delete webhooks/{name} 200", "Deletes a webhook"),
    plain::<WebhookStatus>("get webhook-status/{name} 200", "Whether its deliveries fail, and why"),
    plain::<WebhookDeliveries>(
        "get webhook-deliveries/{name} 200",
        "Its latest deliveries, with their answers",
    ),
    with::<RepeatDelivery, Redriven>("post webhook-deliveries/{name} 200", "Sends one of them again"),
    with::<ExportQuery, Resources>(
        "get export 200",
        "What the catalog defines, without secrets. Members get their teams",
    ),
    with::<ApplyResources, ResourceChanges>(
        "post apply 200",
        "Changes many resources, or none. Open to owners",
    ),
    with::<UsageQuery, Usage>("get usage 200", "What teams and repositories store. Members see their teams"),
    with::<UsageQuery, UsageHistory>(
        "get usage/history 200",
        "The sum of that for each day of the last year",
    ),
    plain::<Formats>("get content/formats 200", "The formats that have joined. Open to all who may browse"),
    plain::<CoreCertificate>("get certificate 200", "The certificate that clients must trust. Open to all"),
    with::<ActivityQuery, Activity>("get activity 200", "Who did what. Members see their teams"),
    with::<RepositoriesQuery, Repositories>("get browse 200", "Searches repositories. Needs `list`"),
    with::<ArtifactsQuery, Artifacts>("get browse/{name} 200", "The tags of a repository. Needs `pull`"),
    with::<ArtifactsQuery, ReleasedNames>(
        "get released/{name} 200",
        "The released names of a repository. Needs `pull`",
    ),
    with::<ContentRepositoriesQuery, ContentRepositories>(
        "get content/repositories 200",
        "Repositories as their users name them. Open to all who may pull",
    ),
    with::<ContentRepositoryQuery, ResolvedName>(
        "get content/name 200",
        "The kind, the verbs and the canonical spelling of a repository's name. Open to all",
    ),
    with::<ContentRepositoryQuery, ContentRepository>(
        "get content/repository 200",
        "A repository's format, and the caller's rights. Needs `pull`",
    ),
    with::<ContentEntriesQuery, ContentEntries>(
        "get content/entries 200",
        "The tags, packages, versions or files of a repository. Needs `pull`",
    ),
    with::<ContentGroupsQuery, ContentGroups>(
        "get content/groups 200",
        "The groups that serve a repository, as far as the caller may pull them. Needs `pull`",
    ),
    with::<NewDownloadLink, DownloadLink>(
        "post content/links 200",
        "A short-lived link to a file. Needs `pull`",
    ),
    with::<DownloadQuery, Value>("get content/download 200", "Where such a link leads. Open to all"),
    with::<LastSyncQuery, LastSync>("get last-sync 200", "How a cache's upstream has answered. Needs `pull`"),
    with::<ArtifactQuery, ArtifactDetails>("get content/artifact 200", "One artifact. Needs `pull`"),
    with::<ArtifactBlobQuery, Value>("get content/blob 200", "A layer, such as an SBOM. Needs `pull`"),
    with::<SearchQuery, SearchResults>("get search 200", "Finds names and digests that the caller may pull"),
    plain::<DeletedRepository>("delete repositories/{name} 202", "Deletes a repository with all that it has"),
    with::<PromoteImages, CopiedImages>(
        "post images/promote 200",
        "Promotes images. Needs `pull` and `create`",
    ),
    with::<SnapshotImages, CopiedImages>(
        "post images/snapshots 200",
        "Takes a snapshot of images. Needs `pull` and `create`",
    ),
    plain::<DeletedRepository>(
        "delete images/snapshots/{name} 200",
        "Deletes a snapshot of images. Needs `delete`",
    ),
    plain::<Members>("get members 200", "The members of the cluster"),
    plain::<Traffic>("get traffic 200", "How many requests each core has answered, by plugin"),
    plain::<Evicted>("post members/{node}/evict 200", "Removes a node from the mesh"),
    plain::<Plugins>("get plugins 200", "What plugins have announced, and what became of it"),
    plain::<RemovedPlugin>(
        "delete plugins/{name} 200",
        "Drops the routes, plan, claims and lanes of a plugin",
    ),
    plain::<Resources>("get plugin-settings 200", "The plugins of the catalog. Needs `administer`"),
    plain::<PluginResource>("get plugin-settings/{name} 200", "One of them. Needs `administer`"),
    with::<PluginResource, PluginResource>("put plugin-settings/{name} 200", "Has agents run a plugin"),
    plain::<ResourceChanges>("delete plugin-settings/{name} 200", "Has agents stop it"),
    with::<PluginRollout, PluginResource>(
        "post plugin-rollouts/{name} 200",
        "Begins, finishes or cancels a change of its settings",
    ),
    with::<PluginLogQuery, PluginLog>(
        "get plugin-logs/{name} 200",
        "Its log on all agents. Needs `administer`",
    ),
    plain::<AgentStates>(
        "get agents 200",
        "What each agent may run, and the state of the catalog's plugins there",
    ),
    plain::<Agents>("get processes 200", "The processes and drivers of agents"),
    plain::<Routes>("get routes 200", "The route table, and the cores whose tables differ"),
    plain::<Diagnosis>("get doctor 200", "The likely causes of problems"),
    with::<ExplainQuery, Explanation>("get explain 200", "Decides a request without making it"),
    with::<DecisionsQuery, Decisions>("get decisions 200", "The recent decisions of this core"),
    with::<DecisionQuery, Explanation>("get decisions/{id} 200", "A recent decision of any core"),
    plain::<Authority>("get ca 200", "The certificate authority"),
    plain::<Authority>("post ca/rotate 200", "Creates the next root"),
    plain::<Tokens>("get tokens 200", "The tokens that still let a node join"),
    with::<NewToken, CreatedToken>("post tokens 201", "Creates a token with which nodes join"),
    plain::<Revoked>("delete tokens/{id} 200", "Revokes a token"),
    plain::<Policies>("get policies 200", "The versions and rollouts of all plugins"),
    plain::<PolicyDetails>("get policies/{plugin} 200", "Those of one plugin, with sources and shadows"),
    with::<PolicyCommand, Planned>("post policies/{plugin} 200", "Changes a rollout"),
    with::<DiffQuery, Diff>("get policies/{plugin}/diff 200", "Compares two versions on recent requests"),
    with::<EventsQuery, Events>("get events 200", "A page of the event log"),
    plain::<EventDetails>("get events/{sequence} 200", "One event, with its delivery"),
    with::<TailQuery, Event>(
        "get events/tail 200",
        "Streams events, one per line, with empty lines while there is none",
    ),
    with::<LanesQuery, Lanes>("get events/lanes 200", "How far each subscriber has come"),
    with::<Lane, GivenUp>(
        "post events/lanes/give-up 202",
        "Resumes a held lane; its event becomes a dead letter",
    ),
    plain::<Forgotten>(
        "delete events/subscribers/{name} 200",
        "Keeps no more events for a retired subscriber",
    ),
    with::<ReplayEvents, Replayed>("post events/replay 200", "Delivers up to 1 000 events again"),
    with::<VerifyEvents, Verified>("post events/verify 200", "Checks up to 1 000 events"),
    with::<LettersQuery, Letters>("get events/dead 200", "Dead letters"),
    with::<ChosenLetters, Redriven>("post events/dead/redrive 200", "Delivers dead letters again"),
    with::<ChosenLetters, Dropped>("post events/dead/drop 200", "Drops dead letters"),
    with::<Collect, Collection>("post gc 200", "Collects garbage"),
    with::<CleanUp, CleanedUp>("post clean-up 200", "Tries or applies `keep` of images. Needs `configure`"),
    with::<DeletionsQuery, Deletions>("get deletions 200", "What can be brought back. Needs `delete`"),
    with::<NamedDeletions, UndoneDeletions>(
        "post deletions/undo 200",
        "Brings deletions back. Needs `delete`",
    ),
    with::<NamedDeletions, DroppedDeletions>(
        "post deletions/drop 200",
        "Drops deletions for good. Needs `delete`",
    ),
    plain::<Restored>("post gc/undo/{name} 200", "Restores what the last clean-up of one repository removed"),
    plain::<Restored>("post gc/undo 200", "Restores the tags and manifests that the last collection removed"),
    plain::<DamagedBlobs>("get scrub 200", "The blobs that are damaged or missing"),
    with::<LostQuery, LostBlobs>("get scrub/lost 200", "The next lost blobs, with what needs them"),
    with::<CheckQuery, CheckedBlobs>(
        "post scrub/check 200",
        "Checks that the next blobs exist, or hashes them",
    ),
    plain::<LostBlobs>("post scrub/blobs/{digest} 200", "Hashes a blob, and lists it if it is lost"),
    plain::<LostBlobs>("put scrub/blobs/{digest} 200", "Stores the body as the content of a lost blob"),
];

/// The document that cores serve at `/api/v1/openapi.json`.
pub fn openapi() -> Value {
    let settings = SchemaSettings::draft2020_12()
        .with(|settings| settings.definitions_path = "/components/schemas".into())
        .with_transform(without_booleans);
    let mut answers = settings.clone().for_serialize().into_generator();
    let mut requests = settings.with(|settings| settings.inline_subschemas = true).into_generator();
    let mut paths = Map::new();
    for operation in OPERATIONS {
        let mut words = operation.0.split(' ');
        let [method, path, status] = [(); 3].map(|()| words.next().unwrap_or_default());
        if let Value::Object(methods) = paths.entry(format!("/api/v1/{path}")).or_insert_with(|| json!({})) {
            methods.insert(
                method.to_owned(),
                operation.describe([method, path, status], &mut requests, &mut answers),
            );
        }
    }
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Gossamer admin API", "version": env!("CARGO_PKG_VERSION"),
            "description": "A call needs the right `administer`, or `observe` for a GET, unless it says otherwise.",
        },
        "security": [{ "password": [] }, { "token": [] }, {}],
        "paths": paths,
        "components": {
            "schemas": answers.take_definitions(true),
            "securitySchemes": { "password": { "type": "http", "scheme": "basic" }, "token": { "type": "http", "scheme": "bearer" } },
        },
    })
}

/// Writes the schema `true` as `{}`, which means the same and which generators of clients can read.
fn without_booleans(schema: &mut Schema) {
    let mut replace = ReplaceBoolSchemas::default();
    replace.skip_additional_properties = true;
    replace.transform(schema);
}

fn schema_of(describe: Describe, generator: &mut SchemaGenerator) -> Schema {
    let mut schema = describe(generator);
    without_booleans(&mut schema);
    schema
}

fn success(path: &str, status: &str, schema: &Schema) -> Value {
    if status == "303" {
        return json!({ "description": "A redirect", "headers": { "Location": { "schema": { "type": "string" } } } });
    }
    let content = if path == "events/tail" {
        // The same lines as text, for clients that know no NDJSON.
        json!({ "application/x-ndjson": { "schema": schema }, "text/plain": { "schema": { "type": "string" } } })
    } else if ["content/blob", "content/download"].contains(&path) {
        json!({ "application/octet-stream": { "schema": { "type": "string", "format": "binary" } } })
    } else {
        json!({ "application/json": { "schema": schema } })
    };
    json!({ "description": "Success", "content": content })
}

impl Operation {
    fn describe(
        &self,
        [method, path, status]: [&str; 3],
        requests: &mut SchemaGenerator,
        answers: &mut SchemaGenerator,
    ) -> Value {
        let Self(_, summary, input, output) = self;
        let (query, body) = input.map(|input| schema_of(input, requests)).map_or((None, None), |input| {
            if method == "get" { (Some(input), None) } else { (None, Some(input)) }
        });
        let names = path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
        let mut parameters: Vec<_> = names.map(|name| json!({ "name": name, "in": "path", "required": true, "schema": { "type": "string" } })).collect();
        let required = query.as_ref().and_then(|query| query.get("required")?.as_array());
        for (name, schema) in
            query.as_ref().and_then(|query| query.get("properties")?.as_object()).into_iter().flatten()
        {
            let is_required = required.is_some_and(|required| required.iter().any(|one| one == name));
            parameters
                .push(json!({ "name": name, "in": "query", "required": is_required, "schema": schema }));
        }
        let words =
            [method].into_iter().chain(path.split(['/', '-', '.', '{', '}'])).filter(|word| !word.is_empty());
        let mut described = json!({
            "operationId": words.collect::<Vec<_>>().join("_"), "summary": summary, "parameters": parameters,
            "responses": {
                status: success(path, status, &schema_of(*output, answers)),
                "default": {
                    "description": "Failure",
                    "headers": { "gossamer-code": { "description": "The problem's `code`", "schema": { "type": "string" } } },
                    "content": { "application/problem+json": { "schema": answers.subschema_for::<Problem>() } },
                },
            },
        });
        if let Some((fields, body)) = described.as_object_mut().zip(body) {
            fields.insert(
                "requestBody".to_owned(),
                json!({ "required": true, "content": { "application/json": { "schema": body } } }),
            );
        }
        described
    }
}
