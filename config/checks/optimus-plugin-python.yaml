name: python
description: Runs the job's asset main.py
plugintype: task
manifest:
  execution_timeout: 300
  command: [sh, -c, 'exec python3 "$JOB_DIR/in/main.py"']
