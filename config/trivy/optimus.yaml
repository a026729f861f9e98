# Scans images for guards with `--refuse`: docs/operating/guards.md has the steps.
project:
  name: trivy
