# Routes requests for Python packages.
#
#   GET HEAD      /artifacts/pypi/<repository>/simple/                     the list of projects, from the registry
#   GET HEAD      /artifacts/pypi/<repository>/simple/<project>/           the project's page, from the registry
#   GET HEAD      /artifacts/pypi/<repository>/simple/<project>/<file>     the file, from the registry
#   GET HEAD      /artifacts/pypi/<repository>/simple/<project>/<file>.metadata
#   PATCH DELETE  the same projects and files                              the plugin, at the owner of the repository
#   POST          /artifacts/pypi/<repository>/                            an upload: the plugin, at the owner
#   POST          /artifacts/pypi/<repository>/legacy/                     the same
#   any           /artifacts/pypi/<repository>/upstream                    the index behind the repository: the plugin
#   any           /artifacts/pypi/api/v1/...                               the plugin, at the owner of the repository
#                                                                          that the JSON body or the query names
#
# Projects that are not in the repository come from its upstream, if there is one: the plugin serves their pages, and
# files on their first request. A project with a page in the repository does so only if it is merged.
#
# A project is the OCI repository artifacts/pypi/<repository>/<project>. A file is tagged there with the MD5 of its name,
# the page as simple; the list of projects is artifacts/pypi/<repository>/simple.index:simple. Upstream files are in
# artifacts/pypi/<repository>/<project>.upstream, tagged with the MD5 of the upstream setting's digest and their name.
# A deleted file leaves the empty file <name>/.deleted in its project.
#
# This is one module, because cores of the first release refuse a policy of several.
package router

import rego.v1

# Cores that know routes serve a repository's own files by them. `output` decides the same for older cores, and all the rest.
gossamer_routes := [
	{"path": "/api/{rest*}", "action": "output"},
	download("{name}.metadata", data.mediatype.metadata),
	download("{name}", data.mediatype.file),
]

download(last, media_type) := {
	"path": concat("", ["/{repository+}/simple/{project}/", last]),
	"action": "file",
	"part": "{project}",
	"naming": "md5",
	"media_type": media_type,
	"content_type": data.mediatype.sent,
	"cache_control": data.cache_control.file,
	"else": "output",
}

gossamer_presentation := {
	"label": "Python packages",
	"shows": "packages",
	"parts": `[^.]+(?:\.upstream)?`,
	"hidden_names": `.*\.metadata|.*/\.deleted`,
	"packages": `(?P<package>[^./]+)(?:\.upstream)?/.+?-(?P<version>[vV]?[0-9][^-]*?(?:-(?i:[abcdpr])[^-]*?)*?)(?:(?:-[^-]+){3,4}\.whl|\.tar(?:\.[a-z0-9]+)?|\.tgz|\.zip)`,
	"verbs": ["list", "get", "delete", "promote", "snapshot", "keep", "upstream", "include", "minimum_age", "offline", "guard"],
	"actions": {
		"delete_repository": "/api/v1/repository?repository=artifacts/pypi/{repository}",
		"delete_version": "/api/v1/repository/packages?repository=artifacts/pypi/{repository}&package={package}&version={version}",
		"delete_file": "/{repository}/simple/{part}/{name}",
		"fetched": ".upstream",
		"promote": "file",
		"snapshot": true,
	},
	"sync": true,
	"commands": [
		{
			"title": "Write the settings and the login",
			"step": "setup",
			"text": "gossamer setup pypi/{repository} --address {core}",
		},
		{
			"title": "pip",
			"step": "setup",
			"file": "~/.config/pip/pip.conf",
			"text": "[global]\nindex-url = {url}/simple/{if http}\ntrusted-host = {host}{end}",
			"note": "On Windows, that is %APPDATA%/pip/pip.ini.",
		},
		{
			"title": "The login",
			"step": "setup",
			"file": "~/.netrc",
			"text": "{if login}machine {hostname} login token password {token}{end}",
		},
		{
			"title": "Or the login in a CI script",
			"step": "setup",
			"text": "{if login}{if hostname}(umask 077; echo \"machine {hostname} login token password {token}\" >>~/.netrc){end}{end}",
			"note": "{if login}{if hostname}With the token in GOSSAMER_TOKEN, on a fresh machine.{end}{end}",
		},
		{
			"title": "twine",
			"step": "setup",
			"file": "~/.pypirc",
			"text": "[distutils]\nindex-servers = {id}\n[{id}]\nrepository = {url}/\nusername ={if user} __token__{end}\npassword ={if user} {token}{end}",
		},
		{
			"title": "Install",
			"text": `pip install --index-url {url}/simple/{if http} --trusted-host {host}{end} {package}{if version}=={version}{end}`,
		},
		{
			"title": "Upload what is in dist",
			"step": "publish",
			"text": `twine upload -r {id} dist/*`,
		},
	],
}

default output := {
	"action": "not_found",
	"reason": "no such path: indexes are at /artifacts/pypi/REPOSITORY/simple/, and repositories have lower-case names",
}

output := api if {
	startswith(input.path, "/artifacts/pypi/api/v1/")
} else := file if {
	count(file_url) == 1
} else := page if {
	count(page_url) == 1
} else := forward(upstream_url[0][1]) if {
	count(upstream_url) == 1
} else := upload if {
	count(upload_url) == 1
}

is_read if input.method in {"GET", "HEAD"}

is_edit if input.method in {"PATCH", "DELETE"}

no_upload := {"action": "deny", "status": 405, "reason": "files are uploaded to the repository by POST"}

forward(repository) := {"action": "forward", "repository": repository}

missing := {"action": "not_found", "reason": "there is no such project or file"}

redirect(location) := {"found": true, "redirect_url": location}

# The digest of a layer of a tagged manifest; undefined if there is none, or the name is too long to exist.
digest_of(repository, tag, kind) := digest if {
	count(repository) <= data.name_bytes_max
	digest := oci.blob_digest(sprintf("%s:%s", [repository, tag]), "mediatype", kind)
	digest != ""
}

# The same layer as an answer for the client.
layer(repository, tag, kind, sent, cache_control) := {
	"found": true,
	"redirect_url": sprintf("/v2/%s/blobs/sha256:%s", [repository, digest]),
	"media_type": sent,
	"cache_control": cache_control,
} if {
	digest := digest_of(repository, tag, kind)
}

is_ours(repository, name) if {
	digest_of(sprintf("%s/%s", [repository, name]), "simple", data.layers["text/html"])
}

# The core answers these three lookups from the stub of the repository's record.

# The key of what was fetched from the repository's upstream.
upstream_of(repository) := digest_of(sprintf("%s/simple.index", [repository]), "upstream", data.mediatype.upstream)

# An upstream with rules, such as reserved names. The plugin then decides on each of its files, fetched or not.
is_restricted(repository) if {
	digest_of(sprintf("%s/simple.index", [repository]), "upstream", data.mediatype.restricted)
}

# Some local projects also show the upstream's versions, or the repository is a group. Only the plugin knows more.
has_merged(repository) if {
	digest_of(sprintf("%s/simple.index", [repository]), "upstream", data.mediatype.merged)
}

# files

file_url := regex.find_all_string_submatch_n(data.patterns.file, input.path, 1)

file := forward(file_url[0][1]) if {
	is_edit
} else := no_upload if {
	not is_read
} else := answer if {
	[_, repository, directory, name] := file_url[0]
	tag := crypto.md5(trim_suffix(name, ".metadata"))
	answer := file_at(sprintf("%s/%s", [repository, directory]), tag, kind(name))
} else := missing if {
	is_ours(file_url[0][1], file_url[0][2])
	not has_merged(file_url[0][1])
} else := answer if {
	[_, repository, directory, name] := file_url[0]
	tag := crypto.md5(sprintf("%s/%s", [upstream_of(repository), name]))
	answer := file_at(sprintf("%s/%s.upstream", [repository, directory]), tag, data.mediatype.file)
} else := forward(file_url[0][1]) if {
	upstream_of(file_url[0][1])
} else := forward(file_url[0][1]) if {
	is_restricted(file_url[0][1])
} else := forward(file_url[0][1]) if {
	has_merged(file_url[0][1])
} else := missing

file_at(repository, tag, kind) := layer(repository, tag, kind, data.mediatype.sent, data.cache_control.file)

kind(name) := data.mediatype.metadata if {
	endswith(name, ".metadata")
} else := data.mediatype.file

# pages

page_url := regex.find_all_string_submatch_n(data.patterns.page, input.path, 1)

# The project's name, normalised as in PEP 503.
project := concat("-", regex.split("[-_.]+", lower(page_url[0][2])))

page := forward(page_url[0][1]) if {
	is_edit
	page_url[0][2] != ""
} else := no_upload if {
	not is_read
} else := answer if {
	page_url[0][2] == ""
	answer := page_of("simple.index")
} else := forward(page_url[0][1]) if {
	page_url[0][2] == ""
	has_merged(page_url[0][1])
} else := missing if {
	page_url[0][2] == ""
} else := redirect(sprintf("%s/", [project])) if {
	page_url[0][3] == ""
} else := redirect(sprintf("../%s/", [project])) if {
	page_url[0][2] != project
} else := answer if {
	answer := page_of(project)
	not has_merged(page_url[0][1])
} else := forward(page_url[0][1]) if {
	upstream_of(page_url[0][1])
} else := forward(page_url[0][1]) if {
	is_restricted(page_url[0][1])
} else := forward(page_url[0][1]) if {
	has_merged(page_url[0][1])
} else := missing

page_of(name) := layer(
	sprintf("%s/%s", [page_url[0][1], name]),
	"simple",
	data.layers[format],
	format,
	data.cache_control.page,
)

# The client's first choice among the available formats, from the query (PEP 691) or from `Accept`.
format := formats[0] if {
	count(formats) > 0
} else := "text/html"

formats := [data.formats[wanted] |
	some wanted in array.concat(object.get(input.query, "format", []), input.accept)
	data.formats[wanted]
]

# upstreams

upstream_url := regex.find_all_string_submatch_n(data.patterns.upstream, input.path, 1)

# uploads

upload_url := regex.find_all_string_submatch_n(data.patterns.upload, upload_path, 1)

# Whoever uploads may leave out the last slash.
upload_path := sprintf("%s/", [trim_suffix(input.path, "/")]) if {
	input.method == "POST"
} else := input.path

upload := forward(upload_url[0][1]) if {
	input.method == "POST"
} else := redirect("simple/") if {
	is_read
	endswith(input.path, "/")
} else := no_upload

# management API: keep it equal to management.rego

default body_repository := ""

body_repository := object.get(request.body(), "repository", "")

api := forward("") if {
	split(input.path, "/")[5] == "doc"
} else := forward(body_repository) if {
	is_string(body_repository)
	body_repository != ""
} else := forward(repository) if {
	not is_array(request.body()) # which could name another repository, unseen here
	repository := input.query.repository[0]
	repository != ""
} else := {"action": "not_found", "reason": "no repository is named"} if {
	is_object(request.body())
	body_repository == ""
} else := forward("")
