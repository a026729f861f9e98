# A job. `gossamer job create` writes one, `gossamer job check` checks it. Its assets are the files in `assets`.
version: 1
name: is_last_day_on_earth
owner: kush.sharma@example.io
description: Counts what could hit us
# When it is due, in UTC.
schedule:
  start_date: "2021-05-25"
  # end_date: "2031-05-25"
  interval: "0 2 * * *"
# Once deployed: whether a run needs the one before it to succeed, and whether every slot since the start date runs.
behavior:
  depends_on_past: false
  catch_up: false
task:
  name: neo
  config:
    RANGE_START: "{{.DSTART|Date}}"
    RANGE_END: "{{.DEND|Date}}"
    NEO_API: "{{.GLOBAL__NEO_API}}"
  # Which time a run covers, from DSTART to DEND: 24 hours up to the hour (h), day (d), week (w) or month (M) in which
  # it is scheduled. The offset moves both.
  window:
    size: 24h
    offset: "0"
    truncate_to: d
labels:
  orchestrator: optimus
# Jobs that must have run before, in this project (intra), another one (inter) or elsewhere (extra).
dependencies: []
hooks:
  - name: report
    config:
      WHOM: mankind
