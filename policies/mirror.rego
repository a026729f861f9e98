# Routes requests for mirrored trees of files.
#
#   GET HEAD  /artifacts/mirror/web/v1/<repository>/<path>              a file: the blob, directly from the registry;
#                                                                       a directory or a link: the plugin
#   GET HEAD  /artifacts/mirror/<repository>/<directories>/file/<name>  the same, in Beskar's other form
#   any       /artifacts/mirror/api/v1/...                              see management.rego
#
# A file is tagged with the MD5 of its path, in the OCI repository artifacts/mirror/<repository>/files.
package router

import rego.v1

# Cores that know routes serve files by this one. `output` decides the same for older cores, and all the rest.
gossamer_routes := [{
	"path": "/web/v1/{repository}/{name+}",
	"action": "file",
	"naming": "md5",
	"media_type": "application/vnd.ciq.mirror.v1.file",
	"cache_control": "no-cache",
	"else": "forward",
}]

gossamer_presentation := {
	"label": "Mirror",
	"shows": "files",
	"parts": `files`,
	"verbs": ["list", "get", "snapshot", "upstream"],
	"actions": {
		"delete_repository": "/api/v1/repository?repository=artifacts/mirror/{repository}&delete_files=true",
		"delete_file": "/api/v1/repository/file?repository=artifacts/mirror/{repository}&file={name}",
		"snapshot": true,
	},
	"sync": true,
	"commands": [
		{
			"title": "Write the settings and the login",
			"step": "setup",
			"text": "gossamer setup mirror/{repository} --address {core}",
		},
		{
			"title": "The login",
			"step": "setup",
			"file": "~/.netrc",
			"text": "{if user}machine {hostname} login token password {token}{end}",
		},
		{
			"title": "Download all files",
			# wget would save each directory's page as index.html, which a real file may be called.
			"text": `wget -r -l inf -np -nH --default-page=.gossamer-page -R '.gossamer-page*' {core}/artifacts/mirror/web/v1/{repository}/`,
		},
		{
			"title": "Download",
			"text": `curl -fL{if login} --netrc{end} -o ./{file} {core}/artifacts/mirror/web/v1/{repository}/{path}`,
		},
	],
}

default output := {
	"action": "not_found",
	"reason": "no such path: files are at /artifacts/mirror/web/v1/REPOSITORY/PATH, and repositories have lower-case names",
}

output := data.management.decision if {
	startswith(input.path, "/artifacts/mirror/api/v1/")
} else := {"action": "deny", "status": 405, "reason": "a mirror has what its upstream has"} if {
	not input.method in {"GET", "HEAD"}
} else := entry(name, path) if {
	[_, name, path] := regex.find_all_string_submatch_n(web, input.path, 1)[0]
} else := entry(name, concat("", [directories, file])) if {
	[_, name, directories, file] := regex.find_all_string_submatch_n(direct, input.path, 1)[0]
}

web := `^/artifacts/mirror/web/v1/([a-z0-9]+(?:[._-][a-z0-9]+)*)(?:/(.*))?$`

direct := `^/artifacts/mirror/([a-z0-9]+(?:[._-][a-z0-9]+)*)/(.*/)?file/([^/]+)$`

entry(name, path) := {
	"found": true,
	"redirect_url": sprintf("/v2/%s/blobs/sha256:%s", [files, digest]),
	"cache_control": "no-cache",
} if {
	files := sprintf("artifacts/mirror/%s/files", [name])
	count(files) <= 255
	digest := oci.blob_digest(concat(":", [files, crypto.md5(path)]), "mediatype", "application/vnd.ciq.mirror.v1.file")
	digest != ""
} else := {"action": "forward", "repository": sprintf("artifacts/mirror/%s", [name])}

