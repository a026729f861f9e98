# An example for [admission] in core.toml: below prod/, only artifacts with a source can be pushed, and only those
# can be pulled that the key `release` of [admission.keys] has signed.
# docs/operating/admission.md describes the input.
package admission

import rego.v1

output := {"action": "deny", "reason": concat("; ", deny)} if {
	count(deny) > 0
} else := {"action": "forward"}

access := input.access

artifact := input.access.artifact

deny contains sprintf("it has %d bytes, and the limit is 10 GiB", [artifact.size]) if {
	access.action == "push"
	artifact.size > 10737418240
}

deny contains "a tag below prod/ needs the annotation org.opencontainers.image.source, or in a single image that label" if {
	is_production
	access.action == "push"
	access.tag
	not is_attachment
	not has_source
}

# A signer must be able to read what it is about to sign.
deny contains "it is not signed with the key release" if {
	is_production
	access.action == "pull"
	not is_signed
	not is_attachment
	not is_signer
}

# Who replaces cosign's tag removes the signatures that it had.
deny contains "only the group signers may add a signature" if {
	is_production
	access.action == "push"
	is_signature
	not is_signer
}

is_production if startswith(access.repository, "prod/")

is_signer if "signers" in access.principal.groups

# An image for several platforms is signed by its index.
is_signed if {
	some signed in array.concat([artifact], artifact.indexes)
	some signature in signed.signatures
	signature.key == "release"
}

source := "org.opencontainers.image.source"

has_source if {
	artifact.annotations[source]
} else if {
	config := json.unmarshal(oci.blob(sprintf("%s@%s", [access.repository, artifact.config.digest])))
	config.config.Labels[source]
}

is_signature if {
	artifact.artifact_type in signature_types
	object.get(artifact.annotations, "dev.sigstore.bundle.predicateType", cosign_sign) == cosign_sign
}

cosign_sign := "https://sigstore.dev/cosign/sign/v1"

is_signature if endswith(access.tag, ".sig")

# Clients get signatures, attestations and SBOMs in order to verify an image. The core tells them by their content:
# anybody could give an image their types, their tags or a subject.
is_attachment if artifact.is_attachment

# The list of referrers that a cache has from an upstream without that API. Each entry is judged by itself.
is_attachment if {
	not artifact.config
	regex.match(`^sha256-[0-9a-f]{64}$`, access.tag)
}

signature_types := {
	"application/vnd.cncf.notary.signature",
	"application/vnd.dev.cosign.artifact.sig.v1+json",
	"application/vnd.dev.sigstore.bundle.v0.3+json",
}
