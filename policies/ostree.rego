# Routes requests for OSTree repositories.
#
#   GET HEAD    /artifacts/ostree/<repository>/repo/<path>  the blob, directly from the registry
#   PUT DELETE  the same                                    the plugin, at the owner of the repository
#   GET HEAD    /artifacts/ostree/**/                       the plugin, for a listing
#   any         /artifacts/ostree/api/v1/...                see management.rego
#
# A file is tagged with the MD5 of its path, in the OCI repository artifacts/ostree/<repository>/file; config, summary and
# summary.sig with their names.
package router

import rego.v1

# Cores that know routes serve and store files by them. `output` decides the same for older cores, and all the rest.
gossamer_routes := [
	{"path": "/api/{rest*}", "action": "output"},
	{"path": "/{repository+}/repo/config", "action": "output"},
	{"path": "/{repository+}/repo/summary", "action": "output"},
	{"path": "/{repository+}/repo/summary.sig", "action": "output"},
	object.union(by_path, {"action": "file", "cache_control": "no-cache"}),
	object.union(by_path, {"action": "store", "methods": ["PUT"], "then": "forward"}),
]

by_path := {
	"path": "/{repository+}/repo/{name+}",
	"part": "file",
	"naming": "md5",
	"media_type": "application/vnd.ciq.ostree.v1.file",
}

gossamer_presentation := {
	"label": "OSTree",
	"shows": "files",
	"parts": `file`,
	"hidden_names": `incoming/.*`,
	"verbs": ["list", "get", "promote", "snapshot", "upstream"],
	"actions": {
		"delete_repository": "/api/v1/repository?repository=artifacts/ostree/{repository}",
		"promote": "repository",
		"snapshot": true,
	},
	"sync": true,
	"commands": [
		{
			"title": "Write the settings and the login",
			"step": "setup",
			"text": "gossamer setup ostree/{repository} --address {core} --directory {ask DIRECTORY} --key {ask KEYFILE}",
			"note": "DIRECTORY is your local repository, and KEYFILE has the publisher's keys. For unsigned commits, write --no-gpg-verify in place of --key.",
		},
		{
			"title": "The remote",
			"step": "setup",
			"file": "{ask DIRECTORY}/config",
			"text": "[remote \"{id}\"]\nurl={scheme}://{if login}token:{token}@{end}{address}/repo\ngpgkeypath={ask KEYFILE}",
			"note": "For a signed summary, add gpg-verify-summary=true.",
		},
		{"title": "List the refs", "text": `ostree remote refs --repo={ask DIRECTORY} {id}`},
		{"title": "Pull a ref", "text": `ostree pull --repo={ask DIRECTORY} {id} {ask REF}`},
		{
			"title": "Push a local repository",
			"step": "publish",
			"text": `gossamer push ostree --address {core} --repo {repository} {ask DIRECTORY}`,
		},
	],
}

default output := {
	"action": "not_found",
	"reason": "no such path: the URL of a remote is /artifacts/ostree/REPOSITORY/repo, and repositories have lower-case names",
}

output := data.management.decision if {
	startswith(input.path, "/artifacts/ostree/api/v1/")
} else := file(repository, path) if {
	[_, repository, path] := regex.find_all_string_submatch_n(files, input.path, 1)[0]
} else := {"action": "forward", "repository": repository} if {
	is_read
	[_, repository] := regex.find_all_string_submatch_n(listings, input.path, 1)[0]
} else := {"action": "forward"} if {
	is_read
	input.path in {"/artifacts/ostree", "/artifacts/ostree/"}
}

files := `^/(artifacts/ostree/[a-z0-9]+(?:[/._-][a-z0-9]+)*?)/repo/(.*[^/])$`

listings := `^/(artifacts/ostree/[a-z0-9]+(?:[/._-][a-z0-9]+)*?)(?:/(?:repo/(?:.*/)?)?)?$`

is_read if input.method in {"GET", "HEAD"}

file(repository, path) := {"action": "forward", "repository": repository} if {
	not is_read
} else := {
	"found": digest != "",
	"redirect_url": sprintf("/v2/%s/file/blobs/sha256:%s", [repository, digest]),
	"reason": "no such file",
	"cache_control": "no-cache",
} if {
	count(repository) <= 250
	digest := oci.blob_digest(sprintf("%s/file:%s", [repository, tag(path)]), "mediatype", "application/vnd.ciq.ostree.v1.file")
}

tag(path) := path if {
	path in {"config", "summary", "summary.sig"}
} else := crypto.md5(path)

