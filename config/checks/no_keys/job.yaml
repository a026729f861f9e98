version: 1
name: no_keys
owner: security@example.org
description: Reports whether a Python package contains a private key
# Each push of one of these types to one of these repositories starts a run.
on:
  repositories: ["artifacts/pypi/**"]
  media_types:
    - application/vnd.gossamer.pypi.file.v1.config+json
    - application/vnd.gossamer.pypi.upstream.v1.config+json
task:
  name: python
