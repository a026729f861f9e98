# An example for [admission] in core.toml: a Python package can be downloaded once the job in config/checks has passed it.
package admission

import rego.v1

output := {"action": "deny", "reason": "only the jobs plugin may attach a report"} if {
	access.action == "push"
	access.artifact.artifact_type == report
	access.principal.name != "plugin/jobs"
} else := {"action": "deny", "reason": "it has not passed its check"} if {
	access.action == "pull"
	access.artifact.artifact_type == "application/vnd.gossamer.pypi.file.v1.config+json"
	not has_passed
} else := {"action": "forward"}

access := input.access

report := "application/vnd.gossamer.report.v1+json"

has_passed if {
	some referrer in access.artifact.referrers
	referrer.artifact_type == report
	referrer.annotations["dev.gossamer.report.verdict"] == "passed"
}
