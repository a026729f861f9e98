# Checks of what is pushed: `gossamer job deploy config/checks`. policies/reports.rego demands their reports.
project:
  name: checks
