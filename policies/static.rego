# Routes requests for static files.
#
#   GET HEAD    /artifacts/static/<repository>/file/<name>  the blob, directly from the registry, or else the plugin,
#                                                           if the repository may have an upstream
#   PUT DELETE  /artifacts/static/<repository>/file/<name>  the plugin, at the owner of the repository
#   GET HEAD    /artifacts/static/                          any instance, for a listing of the repositories
#   GET HEAD    /artifacts/static/<repository>/             the plugin, for a listing of everything
#   GET HEAD    /artifacts/static/<repository>/file/<dir>/  the plugin, for a listing of a directory
#   any         /artifacts/static/api/v1/doc/...            the plugin, any instance
#   any         /artifacts/static/api/v1/...                the plugin, at the owner of the repository that the JSON
#                                                           body or the query names
#
# A name may have slashes; the first /file/ ends the repository. A file is tagged with the MD5 of its name, in the OCI
# repository artifacts/static/<repository>/files. A repository's routing key is artifacts/static/<repository>.
package router

import rego.v1

# Cores that know routes serve and store files by them. `output` decides the same for older cores, and all the rest.
gossamer_routes := [
	{"path": "/api/{rest*}", "action": "output"},
	object.union(files, {"action": "file", "cache_control": data.cache_control, "else": "output"}),
	object.union(files, {"action": "store", "methods": ["PUT"], "then": "forward"}),
]

files := {"path": "/{repository+}/file/{name+}", "naming": "md5", "media_type": data.mediatype.file}

gossamer_presentation := {
	"label": "Files",
	"shows": "files",
	"parts": `files|upstream`,
	"verbs": ["list", "get", "delete", "promote", "snapshot", "keep", "upstream", "offline"],
	"actions": {
		"delete_repository": "/api/v1/repository?repository=artifacts/static/{repository}&delete_files=true",
		"delete_file": "/{repository}/file/{name}",
		"fetched": "/upstream",
		"promote": "file",
		"snapshot": true,
	},
	"sync": true,
	"commands": [
		{
			"title": "Write the settings and the login",
			"step": "setup",
			"text": "gossamer setup static/{repository} --address {core}",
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
			"text": `wget -r -l inf -np -nH --default-page=.gossamer-page -R '.gossamer-page*' {url}/file/`,
		},
		{"title": "Download", "text": `curl -fL{if login} --netrc{end} -o ./{file} {url}/file/{path}`},
		{
			"title": "Upload a file",
			"step": "publish",
			"text": `curl --fail-with-body{if login} --netrc{end} -gT {ask FILE} {url}/file/`,
		},
	],
}

default output := {
	"repository": "",
	"redirect_url": "",
	"found": false,
	"reason": "no such path: files are at /artifacts/static/REPOSITORY/file/NAME, and repositories have lower-case names",
}

# The API comes first, so that a repository called api/v1 cannot hide it.
output := api if {
	startswith(input.path, data.api)
} else := file if {
	count(file_url) == 1
} else := forward(repository) if {
	input.method in data.methods.read
	[_, repository] := regex.find_all_string_submatch_n(data.patterns.listing, input.path, 1)[0]
} else := forward("") if {
	input.method in data.methods.read
	input.path in data.roots
}

forward(repository) := {"repository": repository, "redirect_url": "", "found": true}

missing := {"repository": "", "redirect_url": "", "found": false, "reason": "no such file"}

# files

file_url := regex.find_all_string_submatch_n(data.patterns.file, input.path, 1)

own_file := answer if {
	[_, repository, name] := file_url[0]
	oci_repository := sprintf("%s/files", [repository])
	count(oci_repository) <= data.name_bytes_max
	reference := sprintf("%s:%s", [oci_repository, crypto.md5(name)])
	digest := oci.blob_digest(reference, "mediatype", data.mediatype.file)
	answer := {
		"repository": repository,
		"redirect_url": sprintf("/v2/%s/blobs/sha256:%s", [oci_repository, digest]),
		"found": digest != "",
		"reason": "no such file",
		"cache_control": data.cache_control,
	}
}

has_settings(repository) if {
	settings := data["dev.gossamer.parts"].settings
	part := sprintf("%s/%s", [repository, settings.part])
	count(part) <= data.name_bytes_max
	oci.manifest(sprintf("%s:%s", [part, settings.tag])) != null
}

file := forward(file_url[0][1]) if {
	input.method in data.methods.read
	own_file.found == false
	has_settings(file_url[0][1])
} else := own_file if {
	input.method in data.methods.read
} else := missing if {
	input.method in data.methods.read # the name is too long for a repository
} else := forward(file_url[0][1]) if {
	input.method in data.methods.write
} else := {"action": "deny", "status": 405, "reason": "a file is read, put or deleted"}

# management API

default body_repository := ""

body_repository := object.get(request.body(), "repository", "")

api := forward("") if {
	startswith(input.path, concat("", [data.api, "doc/"]))
} else := forward(body_repository) if {
	is_string(body_repository)
	body_repository != ""
} else := forward(repository) if {
	not is_array(request.body()) # which could name another repository, unseen here
	repository := input.query.repository[0]
	repository != ""
} else := {"repository": "", "redirect_url": "", "found": false, "reason": "no repository is named"} if {
	is_object(request.body())
	body_repository == ""
} else := forward("")
