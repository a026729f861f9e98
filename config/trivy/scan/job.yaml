version: 1
name: scan
owner: security@example.org
description: Scans each image with trivy when it is pushed and every week, and attests the result with cosign
on:
  repositories: ["**"]
  media_types:
    - application/vnd.oci.image.config.v1+json
    - application/vnd.docker.container.image.v1+json
  # Finds the vulnerabilities that have become known since the last scan.
  sweep: { interval: "@every 168h", concurrency: 2 }
behavior:
  retry: { count: 2, delay: 1m }
  hooks_get_task_secrets: false
task:
  name: script
  config:
    SCANNER_KEY: "{{ .secret.SCANNER_KEY }}"
    COSIGN_PASSWORD: "{{ .secret.SCANNER_PASSWORD }}"
