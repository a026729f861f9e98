name: script
description: Runs the job's asset main.sh
plugintype: task
manifest:
  execution_timeout: 900
  command: [sh, -c, 'exec sh "$JOB_DIR/in/main.sh"']
  # Trivy's own settings. It keeps its database in the project's home.
  # environment:
  #   TRIVY_DB_REPOSITORY: registry.example.org/mirror/trivy-db:2
