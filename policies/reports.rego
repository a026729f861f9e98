# An example for [admission] in core.toml: a Python package can be downloaded once the job in config/checks has passed it.
package admission

import rego.v1

output := {"action": "deny", "reason": "only the jobs plugin may attach a report"} if {
	access.action == "push"
	access.artifact.artifact_type == report
	access.principal.name != "plugin/jobs"
} else := {"action": "deny", "reason": concat("; ", array.concat(["it has not passed its check"], findings))} if {
	access.action == "pull"
	is_package
	not has_passed
} else := {"action": "forward"}

access := input.access

report := "application/vnd.gossamer.report.v1+json"

is_package if access.artifact.artifact_type == "application/vnd.gossamer.pypi.file.v1.config+json"

# An upstream's pages and metadata have this type, too.
is_package if {
	access.artifact.artifact_type == "application/vnd.gossamer.pypi.upstream.v1.config+json"
	some layer in access.artifact.layers
	layer.media_type == "application/vnd.gossamer.pypi.file.v1"
	not endswith(object.get(layer.annotations, "org.opencontainers.image.title", ""), ".metadata")
}

# What is left of a package that was deleted, or whose upload was refused.
is_package if {
	access.artifact.artifact_type == "application/vnd.gossamer.blob.v1"
	startswith(access.repository, "artifacts/pypi/")
}

reports := [referrer |
	some referrer in access.artifact.referrers
	referrer.artifact_type == report
]

created(referrer) := object.get(referrer, ["annotations", "org.opencontainers.image.created"], "")

# A sweep or a replay adds a report, which replaces the earlier ones.
newest := [referrer |
	last := max([created(one) | some one in reports])
	some referrer in reports
	created(referrer) == last
]

findings := [sprintf("%s has a private key", [name]) |
	some referrer in newest
	some layer in oci.manifest(here(referrer)).content.layers
	some name in array.slice(json.unmarshal(oci.blob(here(layer))).keys, 0, 3)
]

here(descriptor) := sprintf("%s@%s", [access.repository, descriptor.digest])

has_passed if {
	some referrer in newest
	referrer.annotations["dev.gossamer.report.verdict"] == "passed"
}
