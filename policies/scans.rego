# An example for [admission] in core.toml: an image can be pulled if its newest scan is at most a week old and has found
# nothing critical. The key `scanner` of [admission.keys] attests each scan:
#
#   trivy image --format cosign-vuln --severity CRITICAL --output scan.json IMAGE
#   cosign attest --key scanner.key --type vuln --predicate scan.json IMAGE
#
# The job in config/trivy does that for each push. docs/operating/admission.md says what to change in it.
package admission

import rego.v1

output := {"action": "forward"} if {
	is_exempt
} else := {"action": "deny", "reason": "it has not been scanned"} if {
	count(scans) == 0
} else := {"action": "deny", "reason": "a scan exceeds 64 KiB, has no time in the past or is not trivy's: delete it"} if {
	count(times) < count(scans)
} else := {"action": "deny", "reason": "its last scan is more than a week old"} if {
	time.now_ns() - max(times) > time.parse_duration_ns("168h")
} else := {"action": "deny", "reason": sprintf("it has %s", [concat(", ", critical)])} if {
	count(critical) > 0
} else := {"action": "forward"}

access := input.access

artifact := input.access.artifact

is_exempt if access.action == "push"

is_exempt if startswith(access.repository, "artifacts/")

is_exempt if "scanners" in access.principal.groups

# Signatures and attestations, which clients get in order to verify them.
is_exempt if artifact.is_attachment

# An index without scans of its own: its platforms are judged as they are pulled.
is_exempt if {
	not artifact.config
	count(scans) == 0
}

# A platform without scans of its own has those of its index.
scans := scans_of([artifact]) if {
	count(scans_of([artifact])) > 0
} else := scans_of(artifact.indexes)

scans_of(manifests) := [attestation.predicate |
	some scanned in manifests
	some attestation in scanned.attestations
	attestation.key == "scanner"
	attestation.predicate_type == "https://cosign.sigstore.dev/attestation/vuln/v1"
]

finished(scan) := time.parse_rfc3339_ns(scan.metadata.scanFinishedOn)

times := [finished(scan) |
	some scan in scans
	scan.scanner.result.SchemaVersion == 2
	finished(scan) < time.now_ns() + time.parse_duration_ns("10m")
]

critical contains object.get(vulnerability, "VulnerabilityID", "a critical vulnerability") if {
	some scan in scans
	finished(scan) == max(times)
	some result in scan.scanner.result.Results
	some vulnerability in result.Vulnerabilities
	vulnerability.Severity == "CRITICAL"
}
