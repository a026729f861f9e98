# Scans images for guards with `--refuse`: `gossamer job deploy config/trivy`.
project:
  name: trivy
