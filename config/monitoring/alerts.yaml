# Alerts for Prometheus: add this file to `rule_files`, and scrape the cores in a job called gossamer.
groups:
  - name: gossamer
    rules:
      - alert: GossamerCoreDown
        expr: up{job="gossamer"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "Read its log, and check that it runs."
      - alert: GossamerCoreUnready
        expr: gossamer_health_ready{requests="all"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot serve all requests"
          description: "gossamer doctor has the cause."
      - alert: GossamerDiskFilling
        expr: predict_linear(gossamer_registry_free_bytes[6h], 86400) < 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within a day"
          description: "gossamer usage shows the largest repositories."
      - alert: GossamerCatalogDamaged
        expr: gossamer_health_finding{cause="catalog-damaged"} == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The database of {{ $labels.instance }} has reported corrupt data"
          description: "gossamer doctor says what to do."
      - alert: GossamerBackupOverdue
        expr: max(gossamer_health_finding{cause="backup-overdue"}) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The last backup is too old"
          description: "Check the job that runs gossamer backup."
      - alert: GossamerSigningKey
        expr: max by (cause) (gossamer_health_finding{cause=~"signing-key-.*|index-failing"}) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "A signing key ends soon, has ended or cannot be used"
          description: "gossamer doctor names it."
      - alert: GossamerRegistryErrors
        expr: sum by (instance) (rate(gossamer_v2_requests_total{status=~"5.."}[5m])) / sum by (instance) (rate(gossamer_v2_requests_total[5m])) > 0.02
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "More than 2 % of the requests to /v2 fail on {{ $labels.instance }}"
          description: "See /readyz?verbose and gossamer doctor."
      - alert: GossamerRegistrySlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(gossamer_v2_request_seconds_bucket{object="manifest"}[5m]))) > 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Manifests take more than a second on {{ $labels.instance }}"
          description: "Look at the disk or the database of the catalog."
      - alert: GossamerPluginFailing
        expr: sum by (plugin) (rate(gossamer_gateway_requests_total{outcome="failed"}[5m])) / sum by (plugin) (rate(gossamer_gateway_requests_total[5m])) > 0.02
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "More than 2 % of the requests for {{ $labels.plugin }} fail"
          description: "gossamer explain ID says why one did."
      - alert: GossamerEventsBehind
        expr: max by (plugin) (gossamer_fanout_oldest_seconds) > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.plugin }} is more than ten minutes behind"
          description: "See gossamer events lanes."
      - alert: GossamerDeadLetters
        expr: max by (plugin) (gossamer_events_dead_letters) > 0 or max by (plugin) (gossamer_fanout_lanes_held) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.plugin }} has given up events"
          description: "See gossamer events dead list, then redrive."
      - alert: GossamerEventsLost
        expr: gossamer_events_missed > 0 or gossamer_events_damaged > 0
        labels: { severity: critical }
        annotations:
          summary: "Events were dropped before their delivery, or are damaged"
          description: "Run gossamer events verify."
      - alert: GossamerBlobsLost
        # The counters stand in for cores before 0.3.0.
        expr: max(gossamer_health_finding{cause="blobs-lost"}) == 1 or ((increase(gossamer_registry_blobs_missing_total[1h]) > 0 or increase(gossamer_registry_blobs_quarantined_total[1h]) > 0) unless on (instance) gossamer_health_ready)
        labels: { severity: critical }
        annotations:
          summary: "Blobs are missing or damaged"
          description: "gossamer repair names them, and copies them from a backup."
      - alert: GossamerCollectionStopped
        expr: gossamer_registry_collection_needs_force == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "Garbage collection waits for an operator"
          description: "Run gossamer gc --dry-run."
      - alert: GossamerCoresDisagree
        expr: gossamer_directory_disagreement_seconds > 60
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has other routes than another core"
          description: "See gossamer mesh routes."
      - alert: GossamerPolicyConflict
        expr: gossamer_policy_overlaps > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The policies of two plugins conflict"
          description: "See gossamer policy list."
      - alert: GossamerRenewalOverdue
        expr: gossamer_identity_renewal_overdue_seconds > 0
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has not renewed its certificate"
          description: "Check that it reaches a core."
      - alert: GossamerAuthorityExpiring
        expr: gossamer_identity_authority_not_after_seconds - time() < 30 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.authority }} certificate ends within 30 days"
          description: "gossamer doctor says what to do."
      - alert: GossamerTlsExpiring
        expr: gossamer_tls_not_after_seconds - time() < 21 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The certificate that clients see at {{ $labels.instance }}, or one of its chain, ends within 21 days"
          description: "Replace tls.certificate. gossamer init DIRECTORY --renew renews the one that init made."
      - alert: GossamerUpstreamFailing
        expr: increase(gossamer_upstream_requests_total{outcome="failed"}[10m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Requests of {{ $labels.upstream }} to its upstream keep failing"
          description: "Clients get only what is stored. gossamer doctor has the cause."
      - alert: GossamerUpstreamDown
        expr: max(gossamer_health_finding{cause="upstream-failing"}) == 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "A repository has failed to fetch from its upstream, or to store that, for half an hour"
          description: "Clients get only what is stored. gossamer doctor has the cause."
      - alert: GossamerGuardCannotJudge
        expr: max(gossamer_health_finding{cause="guard-cannot-judge"}) == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "A guard holds downloads back, because it cannot judge them"
          description: "gossamer doctor says what it lacks."
      - alert: GossamerAdvisoriesStale
        expr: max(gossamer_health_finding{cause="advisories-stale"}) == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "Guards do not learn of new advisories"
          description: "See gossamer advisories list."
      - alert: GossamerRobotTokenEnding
        expr: max(gossamer_health_finding{cause="robot-token-ending"}) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The access token of a robot ends soon"
          description: "gossamer doctor names it."
      - alert: GossamerSyncFailing
        expr: gossamer_sync_failed_repositories > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The last sync of a mirror has failed"
          description: "Clients get its last good state. gossamer doctor names it, with the cause."
      - alert: GossamerSyncSkipsFiles
        expr: gossamer_sync_skipped_files > 0
        for: 1d
        labels: { severity: warning }
        annotations:
          summary: "A mirror lacks files that its upstream does not send"
          description: "gossamer doctor names them."
      - alert: GossamerSyncOverdue
        expr: gossamer_sync_overdue_seconds > 86400
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "A sync at {{ $labels.instance }} has been due or running for a day"
          description: "See the mirror's status, and the plugin's log."
      - alert: GossamerJobsFailed
        expr: max by (project) (gossamer_jobs_failed_runs) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Runs of the project {{ $labels.project }} have failed"
          description: "See gossamer job status --project {{ $labels.project }} and gossamer doctor."
      - alert: GossamerJobsOverdue
        expr: max by (project) (gossamer_jobs_overdue_runs) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Runs of the project {{ $labels.project }} are overdue"
          description: "See gossamer job status --project {{ $labels.project }} and gossamer doctor."
      - alert: GossamerJobsStopped
        expr: max by (project) (gossamer_jobs_project_stopped) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Jobs of the project {{ $labels.project }} cannot start"
          description: "See gossamer job status --project {{ $labels.project }} and gossamer doctor."
      - alert: GossamerJobsNotificationsFailing
        expr: max by (project) (gossamer_jobs_failing_channels) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Notifications of the project {{ $labels.project }} do not arrive"
          description: "See gossamer job status --project {{ $labels.project }} and gossamer doctor."
