# Routes /artifacts/<plugin>/<repository>/<name>. The core itself serves a file; the program stores and deletes it.
package router

import rego.v1

default output := {"action": "not_found", "reason": "files are at /artifacts/PLUGIN/REPOSITORY/NAME"}

file := regex.find_all_string_submatch_n(`^/(artifacts/[^/]+/[a-z0-9]+(?:[._-][a-z0-9]+){0,16})/([^/]+)$`, input.path, 1)[0]

output := {"action": "blob", "repository": files, "digest": digest} if {
	input.method in {"GET", "HEAD"}
	[_, repository, name] := file

	# Files are one level below, where a rule for `<repository>/**` applies. The tag is the SHA-256 of the name.
	files := concat("/", [repository, "files"])
	digest := oci.blob_digest(sprintf("%s:%s", [files, crypto.sha256(name)]), "mediatype", "application/octet-stream")
}

# The core checks the user's rights on `repository`, and picks the instance that owns it.
output := {"action": "forward", "repository": file[1]} if input.method in {"PUT", "DELETE"}
