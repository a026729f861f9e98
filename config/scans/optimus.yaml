# Scans images: `gossamer job deploy config/scans`. policies/scans.rego demands the results.
project:
  name: scans
