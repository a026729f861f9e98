//! Every metric that a process of Gossamer records. A test compares the names with the code that counts.

use super::{Metric, counter, gauge, histogram};

pub const METRICS: &[Metric] = &[
    // Health
    gauge(
        "gossamer_health_ready",
        &["requests"],
        "1 if the core is ready for `all` requests or for `reads`, as `/readyz` says.",
    ),
    gauge(
        "gossamer_health_finding",
        &["cause"],
        "1 while `gossamer doctor` has this fault or warning, unless that is about another core alone.",
    ),
    gauge("gossamer_build_info", &["version"], "Always 1. The label has the version of the core."),
    gauge("gossamer_backup_ended_seconds", &[], "When the last whole backup ended, in seconds since 1970."),
    // The registry
    counter(
        "gossamer_guard_refusals_total",
        &[],
        "Downloads that a guard has refused. The activity says whose.",
    ),
    gauge(
        "gossamer_registry_free_bytes",
        &[],
        "The free space on the disk that has the blobs. A bucket has no such figure.",
    ),
    gauge(
        "gossamer_registry_stored_bytes",
        &[],
        "The size of all blobs, each counted once. It may be five minutes old.",
    ),
    counter(
        "gossamer_v2_requests_total",
        &["method", "object", "status"],
        "Requests to `/v2`. The object is `manifest`, `blob`, `upload`, `tags`, `referrers`, `catalog` or \
         `other`.",
    ),
    histogram(
        "gossamer_v2_request_seconds",
        &["method", "object"],
        "The time from the headers of a request to `/v2` to the headers of its response.",
    ),
    counter("gossamer_registry_events_appended_total", &[], "Events that were written to the event log."),
    counter("gossamer_registry_events_trimmed_total", &[], "Events that were deleted from the event log."),
    counter(
        "gossamer_registry_events_damaged_total",
        &[],
        "Events of the event log that were found damaged.",
    ),
    counter(
        "gossamer_registry_downloads_uncounted_total",
        &[],
        "Downloads that are missing from the console's figures, because the core had no room to count \
         them.",
    ),
    histogram("gossamer_registry_commit_changes", &[], "How many changes shared one commit of the catalog."),
    counter("gossamer_registry_commit_failures_total", &[], "Commits of the catalog that were rolled back."),
    counter("gossamer_registry_blobs_pushed_bytes_total", &[], "The bytes of the blobs that were pushed."),
    counter(
        "gossamer_registry_uploads_refused_total",
        &[],
        "Uploads that were refused because too many were open, or because no buffer for a part became \
         free.",
    ),
    gauge(
        "gossamer_registry_quota_used",
        &["below", "what"],
        "How many `bytes`, `manifests` or `tags` the repositories of a quota hold. Each push updates the \
         value.",
    ),
    counter("gossamer_registry_quota_refusals_total", &["below", "what"], "Pushes that a quota refused."),
    counter(
        "gossamer_registry_collected_total",
        &["what"],
        "What garbage collection has deleted: a `tag`, `manifest`, `link`, `blob`, `orphan` or `upload`.",
    ),
    gauge(
        "gossamer_registry_collection_needs_force",
        &[],
        "1 if the last garbage collection stopped because it would have deleted too much, and \
         needs `gossamer gc --force`.",
    ),
    gauge(
        "gossamer_registry_orphans_waiting",
        &[],
        "Orphans, which are stored blobs that the catalog does not know, that this core's last garbage \
         collection kept.",
    ),
    counter("gossamer_registry_blobs_missing_total", &[], "Blobs that a pull or a scrub found missing."),
    counter("gossamer_registry_blobs_quarantined_total", &[], "Blobs that were found damaged."),
    // Access
    counter(
        "gossamer_access_logins_total",
        &["outcome"],
        "Passwords that were `right` or `wrong`, or that were not checked because too many were waiting \
         (`busy`). A right password counts once for its connection.",
    ),
    counter(
        "gossamer_access_hashes_total",
        &[],
        "Passwords that the core had to hash, because it had not cached the result.",
    ),
    gauge(
        "gossamer_access_hashes_waiting",
        &[],
        "How many passwords were waiting to be checked when the latest one arrived. From 64 on, new ones \
         get 429.",
    ),
    counter(
        "gossamer_access_refused_total",
        &["reason"],
        "Credentials that were refused. The reason is `scheme`, `password`, `certificate` or \
         `access_token`, or says what is wrong with a token, such as `signature`, `expired`, `audience` \
         or `revoked`. It is `busy`, `catalog` or `provider` if the credentials could not be checked.",
    ),
    counter("gossamer_access_tokens_issued_total", &[], "Tokens that this core issued at `/token`."),
    counter(
        "gossamer_access_key_fetches_total",
        &["issuer", "outcome"],
        "Requests for the keys of an OIDC issuer: `fetched` or `failed`.",
    ),
    // Routing and forwarding
    counter(
        "gossamer_gateway_requests_total",
        &["plugin", "outcome"],
        "Requests that were routed. The outcome is the policy's decision (`blob`, `redirect`, `forward`, \
         `deny` or `not_found`), or else `refused` or `failed`. The plugin is `none` if no plugin is \
         responsible.",
    ),
    histogram(
        "gossamer_gateway_head_seconds",
        &["plugin", "outcome"],
        "The time from the headers of a routed request to the headers of its response.",
    ),
    counter(
        "gossamer_gateway_offers_total",
        &["plugin", "outcome"],
        "Reads of `/v2` that the core offered to a plugin: `taken` or `declined`.",
    ),
    counter("gossamer_decisions_log_lines_total", &[], "Decisions that were written to the decision log."),
    counter(
        "gossamer_decisions_log_dropped_total",
        &[],
        "Decisions that were not logged, because the queue was full or the file could not be written.",
    ),
    counter(
        "gossamer_proxy_attempts_total",
        &["plugin", "outcome"],
        "Requests that were sent to an instance of a plugin: `answered`, `5xx`, `timeout`, `broken_off`, \
         `connect`, `busy` or `abandoned`.",
    ),
    counter(
        "gossamer_proxy_retries_total",
        &["plugin", "outcome"],
        "Retries of requests that may already have been processed. The limits in `proxy.retries` have \
         `granted` or `refused` them.",
    ),
    counter(
        "gossamer_proxy_ejections_total",
        &["plugin", "cause"],
        "Instances that were ejected: for repeated `failures`, as an `outlier`, or after a failed \
         `trial`.",
    ),
    counter(
        "gossamer_proxy_limited_total",
        &["plugin", "limit"],
        "Requests to a plugin that hit a limit: `queue`, `queue_wait` or `instance`.",
    ),
    gauge("gossamer_directory_plugins", &[], "The plugins that this core knows."),
    gauge(
        "gossamer_directory_disagreement_cores",
        &[],
        "The other cores whose route table differs from this core's.",
    ),
    gauge(
        "gossamer_directory_disagreement_seconds",
        &[],
        "The longest time for which another core's route table has differed; 0 if all cores agree.",
    ),
    counter(
        "gossamer_directory_announcements_deferred_total",
        &[],
        "Announcements of plugins that were put off, because their nodes send new ones too often.",
    ),
    // Policies
    gauge(
        "gossamer_policy_overlaps",
        &[],
        "Pairs of plugins that claim one media type, or of which one answers with the other's repository. \
         `GET /api/v1/policies` lists them.",
    ),
    counter(
        "gossamer_rollout_ended_total",
        &["plugin", "verdict"],
        "Canaries that were `promoted` or `rolled_back`, by an operator or automatically.",
    ),
    counter(
        "gossamer_shadow_evaluations_total",
        &["outcome"],
        "Requests that a shadow policy decided: the `same` as the active policy, `different`, or \
         `failed`. The outcome is `body_unread` if the shadow needed a body that had not been read.",
    ),
    gauge("gossamer_shadow_waiting", &[], "Requests that wait for a shadow policy."),
    counter(
        "gossamer_shadow_dropped_total",
        &["plugin"],
        "Requests that no shadow policy decided, because too many were waiting.",
    ),
    counter(
        "gossamer_policy_decisions_total",
        &["how"],
        "Decisions of routing policies: by a `route`, from the `memo` of earlier decisions, by a \
         `trusted` policy inside the core, or by one that runs `isolated` in an evaluator process.",
    ),
    histogram("gossamer_policy_decision_seconds", &["how"], "The time that a routing decision took."),
    counter(
        "gossamer_policy_failures_total",
        &["cause"],
        "Evaluations that ended without a decision. The cause is `limit` (of time, output or lookups), \
         `policy`, `output`, `body`, `lookup`, `evaluator`, `quarantine` or `busy`.",
    ),
    counter("gossamer_policy_memo_hits_total", &[], "Requests for which the core remembered a decision."),
    counter("gossamer_policy_memo_misses_total", &[], "Requests for which the core remembered no decision."),
    counter(
        "gossamer_policy_memo_stale_total",
        &[],
        "Remembered decisions that could not be used, because their lookups now give different answers.",
    ),
    counter(
        "gossamer_policy_memo_evictions_total",
        &[],
        "Remembered decisions that were dropped to make room.",
    ),
    gauge("gossamer_policy_evaluators", &[], "The evaluator processes that run."),
    counter(
        "gossamer_policy_evaluator_deaths_total",
        &["how"],
        "Evaluator processes that `died` during an evaluation, `overran` their time, or were found dead \
         while `idle`.",
    ),
    counter(
        "gossamer_policy_strikes_total",
        &[],
        "Evaluations that killed an evaluator process or hit a limit.",
    ),
    counter(
        "gossamer_policy_quarantines_total",
        &[],
        "How often a policy was quarantined for killing evaluator processes or hitting limits.",
    ),
    // Upstreams
    counter(
        "gossamer_upstream_requests_total",
        &["upstream", "outcome"],
        "Requests to an upstream that were `answered`, or that `failed` after all attempts. At a core, \
         the upstream is `cache/PREFIX`. At the plugin of a package format, it is the format, such as \
         `pypi` or `npm`.",
    ),
    counter(
        "gossamer_cache_requests_total",
        &["cache", "object", "outcome"],
        "Requests of clients to an image cache for a `manifest` or a `blob`: `hit`, `fetched`, `stale`, \
         `unknown` or `failed`. A stale answer was served without the upstream's confirmation.",
    ),
    counter(
        "gossamer_cache_fetched_bytes_total",
        &["cache"],
        "The bytes of the blobs that an image cache has downloaded.",
    ),
    gauge(
        "gossamer_cache_stored_bytes",
        &["cache"],
        "The bytes of the blobs in an image cache after its last eviction. Without `bytes_max`, eviction \
         runs once an hour.",
    ),
    counter("gossamer_cache_evicted_total", &["cache"], "Manifests that were evicted from an image cache."),
    counter(
        "gossamer_memory_waits_total",
        &[],
        "Uploads and audits of packages that had to wait for memory.",
    ),
    counter(
        "gossamer_sync_runs_total",
        &["outcome"],
        "Syncs of mirrors that have ended: `succeeded` or `failed`.",
    ),
    gauge("gossamer_sync_running_repositories", &[], "The syncs in progress."),
    gauge(
        "gossamer_sync_failed_repositories",
        &[],
        "The mirrors whose last sync has failed. `gossamer doctor` names them.",
    ),
    gauge("gossamer_sync_skipped_files", &[], "The files that the last successful syncs could not read."),
    gauge("gossamer_sync_overdue_seconds", &[], "The longest time for which a sync has been due or running."),
    // Jobs
    gauge(
        "gossamer_jobs_failed_runs",
        &["project"],
        "The failed runs of the jobs that are deployed and not paused.",
    ),
    gauge(
        "gossamer_jobs_overdue_runs",
        &["project"],
        "The overdue runs of the jobs that are deployed and not paused.",
    ),
    gauge(
        "gossamer_jobs_project_stopped",
        &["project"],
        "1 while a problem keeps some or all runs of the project from starting. This includes runs that a \
         wrong clock has started early.",
    ),
    gauge(
        "gossamer_jobs_failing_channels",
        &["project"],
        "The channels for notifications whose last two attempts have failed. A channel counts once for \
         each job and event that waits for it.",
    ),
    counter(
        "gossamer_jobs_notifications_total",
        &["outcome"],
        "Attempts to send a notification: `delivered` or `failed`. Notifications that exceed the limits \
         count as `dropped`.",
    ),
    // Events
    counter(
        "gossamer_sinks_deliveries_total",
        &["sink", "outcome"],
        "Attempts to deliver an event to a webhook or to NATS: `delivered`, `unreachable`, `later` or \
         `refused`.",
    ),
    gauge(
        "gossamer_fanout_backlog_events",
        &["plugin"],
        "How far a subscriber is behind: the events of the log after the point up to which it has \
         received everything.",
    ),
    gauge(
        "gossamer_fanout_oldest_seconds",
        &["plugin"],
        "The age of the oldest event in a subscriber's backlog, whether or not that event is meant for \
         it; 0 without a backlog.",
    ),
    gauge("gossamer_fanout_lanes", &["plugin"], "The lanes that have events to deliver."),
    gauge("gossamer_fanout_lanes_waiting", &["plugin"], "The lanes that wait for another attempt."),
    gauge(
        "gossamer_fanout_lanes_held",
        &["plugin"],
        "The lanes that are blocked by an event that was given up.",
    ),
    gauge(
        "gossamer_fanout_in_flight_events",
        &["plugin"],
        "The deliveries in progress, which `delivery.in_flight_max` limits.",
    ),
    counter(
        "gossamer_fanout_attempts_total",
        &["plugin", "outcome"],
        "Attempts to deliver: `delivered`, `unreachable`, `failed`, `refused`, `damaged` or `gone`. A \
         plugin is unreachable if it has no instance, or if its inbox is full.",
    ),
    histogram("gossamer_fanout_attempts", &["plugin"], "How many attempts a delivered event took."),
    histogram("gossamer_fanout_attempt_seconds", &["plugin"], "How long one attempt to deliver took."),
    histogram(
        "gossamer_fanout_lag_seconds",
        &["plugin"],
        "The time from the commit of an event to its arrival.",
    ),
    histogram("gossamer_fanout_batch_events", &["plugin"], "How many events one request carried."),
    counter(
        "gossamer_fanout_dead_letters_total",
        &["plugin", "cause"],
        "Events that were given up: by the core's `delivery`, by the plugin's `handler`, or because they \
         were `damaged`.",
    ),
    gauge(
        "gossamer_fanout_holdings",
        &[],
        "The repositories for which this core knows which instance of a plugin owns them.",
    ),
    gauge(
        "gossamer_fanout_holdings_moving",
        &[],
        "The repositories that are changing from one instance of a plugin to another.",
    ),
    gauge("gossamer_events_log_events", &[], "The events in the event log."),
    gauge("gossamer_events_log_bytes", &[], "The bytes of the manifests in the event log."),
    gauge("gossamer_events_log_oldest_seconds", &[], "The age of the oldest event in the event log."),
    gauge("gossamer_events_dead_letters", &["plugin"], "The dead letters that wait for an operator."),
    gauge("gossamer_events_due", &["plugin"], "The dead letters that are due to be delivered again."),
    gauge(
        "gossamer_events_missed",
        &["plugin"],
        "The events that `retention.unpassed_events` deleted before the subscriber had received them.",
    ),
    counter(
        "gossamer_events_recoveries_total",
        &["plugin", "behind"],
        "Instances that had to reconcile their state, because the `registry` or the `plugin` went back in \
         time, as after a restore.",
    ),
    gauge(
        "gossamer_events_damaged",
        &[],
        "The events of the log that were found to differ from what was written.",
    ),
    gauge("gossamer_events_tails", &[], "The open streams of `gossamer events tail`."),
    counter(
        "gossamer_events_tails_refused_total",
        &[],
        "Streams of `gossamer events tail` that were refused because 64 were open.",
    ),
    gauge(
        "gossamer_inbox_pending_events",
        &[],
        "The events that the plugin has accepted and not yet handled.",
    ),
    counter("gossamer_inbox_events_total", &[], "Events that the plugin has accepted."),
    counter(
        "gossamer_inbox_handled_total",
        &[],
        "Events that the plugin is done with, including those that it gave up.",
    ),
    counter("gossamer_inbox_retries_total", &[], "Failed attempts to handle an event."),
    counter(
        "gossamer_inbox_held_total",
        &[],
        "Failed attempts to handle an event that blocks its repository.",
    ),
    counter(
        "gossamer_inbox_crashes_total",
        &[],
        "How often the plugin crashed while it handled events, as far as this process has counted.",
    ),
    counter(
        "gossamer_inbox_given_up_total",
        &[],
        "Events that the plugin gave up, and that became dead letters.",
    ),
    counter(
        "gossamer_inbox_handed_back_total",
        &[],
        "Events that the plugin returned to the core, because another instance now owns their repository.",
    ),
    // Certificates
    gauge(
        "gossamer_identity_not_after_seconds",
        &[],
        "When the node's own certificate expires, in seconds since 1970.",
    ),
    gauge(
        "gossamer_identity_renewal_overdue_seconds",
        &[],
        "How long the renewal of the node's certificate has been overdue, counted from three quarters of \
         its lifetime; 0 if it is not overdue.",
    ),
    gauge(
        "gossamer_identity_root_not_after_seconds",
        &[],
        "When the newest root certificate that the node trusts expires, in seconds since 1970.",
    ),
    gauge(
        "gossamer_identity_authority_not_after_seconds",
        &["authority"],
        "When the certificate with which this core signs (`authority`) and the newest `root` certificate \
         expire, in seconds since 1970.",
    ),
    gauge(
        "gossamer_tls_not_after_seconds",
        &[],
        "When the first certificate expires in the chain that the core shows to clients, in seconds since \
         1970.",
    ),
    counter(
        "gossamer_identity_issued_total",
        &["occasion"],
        "Certificates that the core issued: for a `join` by token, a `workload`, to `renew` or `reattest` \
         a node, or to `delegate` to another core.",
    ),
    counter("gossamer_identity_refused_total", &[], "Requests for a certificate that the core refused."),
    gauge(
        "gossamer_identity_evicted",
        &[],
        "The nodes that are evicted now. When 4096 are, a newly evicted node replaces another.",
    ),
    // Membership
    gauge("gossamer_cluster_members", &[], "The live members, including this node."),
    gauge(
        "gossamer_cluster_health_score",
        &[],
        "A value from 0 to 8 that rises while this node seems overloaded. The higher it is, the longer \
         the node waits before it declares others dead.",
    ),
    gauge(
        "gossamer_cluster_gossip_backlog",
        &[],
        "The pieces of news that wait to be passed on. If the number keeps growing, news arises faster \
         than gossip can spread it.",
    ),
    counter("gossamer_cluster_suspicions_total", &[], "How often a member failed a probe of this node."),
    counter(
        "gossamer_cluster_messages_total",
        &["direction"],
        "Gossip packets and letters, `sent` or `received`.",
    ),
    counter(
        "gossamer_cluster_bytes_total",
        &["direction"],
        "The bytes of gossip packets and letters, `sent` or `received`, without the overhead of QUIC, UDP \
         and IP.",
    ),
    counter(
        "gossamer_cluster_dropped_total",
        &["why"],
        "What was dropped because of a limit or the network: `letters` (too many in transit), `waiting` \
         (too much waits for one dial), `dials` (too many at once), `connections` (too many), `busy` \
         (read too slowly), `sightings`, `unreachable`, `unsendable` or `unreadable`.",
    ),
    counter(
        "gossamer_cluster_faults_total",
        &["fault"],
        "Gossip that was rejected: `forged` (a false sender), `malformed`, `crowded` (more than there is \
         room for), `impostor` (a false role), `absurd` (implausibly far ahead) or `disordered` (a bug).",
    ),
    counter(
        "gossamer_cluster_refused_total",
        &["why"],
        "Connections that were refused: because of too many `connections`, `handshakes` or `strangers`, \
         because the node has another `protocol` number, \
         or because a `stranger` may not use the protocol that it asked for.",
    ),
    counter(
        "gossamer_cluster_dials_total",
        &["outcome"],
        "Attempts to connect to a member: `reached` or `failed`.",
    ),
    counter(
        "gossamer_cluster_calls_total",
        &["direction", "outcome"],
        "Calls between nodes, `sent` or `received`. The outcome is `answered`, which includes refusals, \
         or `failed`.",
    ),
    gauge("gossamer_cluster_connections", &[], "The members to which this node has a gossip connection."),
    gauge(
        "gossamer_cluster_open_connections",
        &[],
        "All QUIC connections of this node, of every protocol and in both directions.",
    ),
    // Agents
    gauge(
        "gossamer_agent_driver_up",
        &["agent", "driver"],
        "1 while the agent can run programs with the driver. The agent is given by its node id.",
    ),
    gauge("gossamer_process_up", &["process", "instance"], "1 while the process serves."),
    gauge(
        "gossamer_process_failures",
        &["process", "instance"],
        "How often the process has failed in a row.",
    ),
    gauge(
        "gossamer_process_running_seconds",
        &["process", "instance"],
        "How long the process has been serving.",
    ),
    gauge("gossamer_process_memory_bytes", &["process", "instance"], "The memory that the process uses."),
    gauge(
        "gossamer_process_cpu_percent",
        &["process", "instance"],
        "The processor time that the process uses, in percent of one processor.",
    ),
    // Logs
    counter("gossamer_log_lines_dropped_total", &[], "Ordinary log lines that could not be written."),
    counter("gossamer_log_audit_dropped_total", &[], "Audit records that could not be written."),
    gauge("gossamer_log_audit_waiting", &[], "The audit records that wait in memory to be written."),
    counter("gossamer_log_repeats_omitted_total", &[], "Repeated log lines that were left out."),
];
