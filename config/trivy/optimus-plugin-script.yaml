name: script
description: Runs the job's asset main.sh
plugintype: task
manifest:
  execution_timeout: 900
  command: [sh, -c, 'exec sh "$JOB_DIR/in/main.sh"']
  # Trivy's own settings. Without a cache that outlasts a run, each scan downloads the database.
  # environment:
  #   TRIVY_CACHE_DIR: /var/cache/trivy
  #   TRIVY_DB_REPOSITORY: registry.example.org/mirror/trivy-db:2
