name: script
description: Runs the job's asset main.sh
plugintype: task
manifest:
  execution_timeout: 900
  command: [sh, -c, 'exec sh "$JOB_DIR/in/main.sh"']
