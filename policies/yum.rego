# Routes requests for RPM repositories, like the router of Beskar's yum plugin and with a few additional paths.
#
#   GET HEAD    /artifacts/yum/<repository>/repo/repodata/<file>  the blob, directly from the registry
#   GET HEAD    /artifacts/yum/<repository>/repo/**/<file>.rpm    the blob; directories in between are ignored
#   GET HEAD    /artifacts/yum/<repository>/repo/<path>           a file of a mirror, such as images/install.img
#   PUT DELETE  the first two                                     the plugin, at the owner of the repository
#   any         /artifacts/yum/api/v1/doc/...                     the plugin, any instance
#   any         /artifacts/yum/api/v1/...                         the plugin, at the owner of the repository that the
#                                                                 JSON body or the query names
#
# A package is tagged with the MD5 of its file name, in the OCI repository artifacts/yum/<repository>/packages. All of the
# metadata is one manifest, artifacts/yum/<repository>/repodata:repomdxml. A repository's routing key is
# artifacts/yum/<repository>.
package router

import rego.v1

# Cores that know routes serve and store packages by them, at the paths of our metadata and of most uploads. `output` decides
# the same for older cores, and all the rest.
gossamer_routes := [
	{"path": "/api/{rest*}", "action": "output"},
	download("/{repository+}/repo/Packages/{initial}/{stem}.rpm"),
	download("/{repository+}/repo/{stem}.rpm"),
	object.union(packages, {"path": "/{repository+}/repo/{stem}.rpm", "action": "store", "methods": ["PUT"], "then": "forward"}),
]

packages := {"part": "packages", "name": "{stem}.rpm", "naming": "md5", "media_type": data.mediatype.rpm}

download(path) := object.union(packages, {
	"path": path,
	"action": "file",
	"cache_control": data.cache_control.changing,
	"else": "output",
})

gossamer_presentation := {
	"label": "RPM packages",
	"shows": "packages",
	"parts": `packages|files`,
	"hidden_parts": `repodata`,
	"packages": `packages/(?:.*/)?(?P<package>[^/]+)-(?P<version>[^/-]+-[^/-]+)\.[^./-]+\.rpm`,
	"verbs": ["list", "get", "delete", "promote", "snapshot", "keep", "upstream", "guard"],
	"actions": {
		"delete_repository": "/api/v1/repository?repository=artifacts/yum/{repository}&delete_packages=true",
		"delete_file": "/{repository}/repo/{name}",
		"fetched": "/files",
		"promote": "file",
		"snapshot": true,
	},
	"sync": true,
	"commands": [
		{
			"title": "Write the settings and the login",
			"step": "setup",
			"text": "gossamer setup yum/{repository} --address {core}",
			"note": "As root. If the repository's settings have no key for the packages, add --key FILE or --no-gpg-verify.",
		},
		{
			"title": "dnf",
			"step": "setup",
			"file": "/etc/yum.repos.d/{id}.repo",
			"text": "[{id}]\nname={id}\nbaseurl={url}/repo\ngpgcheck=1\ngpgkey=file://{ask KEYFILE}{if login}\nusername=token\npassword={token}{end}",
			"note": "KEYFILE has the key that signs the packages. For signed metadata, add its key and repo_gpgcheck=1.",
		},
		{"title": "Install", "text": `dnf install --refresh {package}{if version}-{version}{end}`},
		{"title": "Download", "text": `curl -fL{if login} -u token{end} -o ./{file} {url}/repo/{path}`},
		{
			"title": "Upload a package",
			"step": "publish",
			"text": `gossamer push yum --address {core} --repo {repository} {ask FILE}`,
		},
	],
}

default output := {
	"repository": "",
	"redirect_url": "",
	"found": false,
	"reason": "no such path: packages are at /artifacts/yum/REPOSITORY/repo/NAME.rpm, and repositories have lower-case names",
}

# Metadata comes first: below repodata/, even a file named like a package is metadata.
output := metadata if {
	count(metadata_url) == 1
} else := rpm if {
	count(rpm_url) == 1
} else := api if {
	startswith(input.path, data.api)
} else := mirrored if {
	input.method in data.methods.read
	count(readings) > 0
}

forward(repository) := {"repository": repository, "redirect_url": "", "found": true}

blob(repository, digest, cache_control) := {
	"repository": repository,
	"redirect_url": sprintf("/v2/%s/blobs/sha256:%s", [repository, digest]),
	"found": digest != "",
	"reason": "no such file",
	"cache_control": cache_control,
}

missing := {"repository": "", "redirect_url": "", "found": false, "reason": "no such file"}

# metadata

metadata_url := regex.find_all_string_submatch_n(data.patterns.metadata, input.path, 1)

metadata := answer if {
	input.method in data.methods.read
	[_, repository, file] := metadata_url[0]
	oci_repository := sprintf("%s/repodata", [repository])
	count(oci_repository) <= data.name_bytes_max
	answer := blob(oci_repository, metadata_digest(oci_repository, file), cache_control(file))
	answer.found
} else := mirrored if {
	input.method in data.methods.read
} else := forward(metadata_url[0][1]) if {
	input.method in data.methods.write
} else := forward("")

# Files without a title in the manifest are found by media type.
metadata_digest(repository, file) := digest if {
	media_type := data.mediatype.metadata[file]
	digest := oci.blob_digest(sprintf("%s:repomdxml", [repository]), "mediatype", media_type)
} else := digest if {
	title := sprintf("org.opencontainers.image.title=%s", [file])
	digest := oci.blob_digest(sprintf("%s:repomdxml", [repository]), "annotation", title)
}

# A file whose name begins with its checksum never changes.
cache_control(file) := data.cache_control.unchanging if {
	regex.match(data.patterns.checksum, file)
} else := data.cache_control.changing

# packages

rpm_url := regex.find_all_string_submatch_n(data.patterns.rpm, input.path, 1)

rpm := answer if {
	input.method in data.methods.read
	[_, repository, file] := rpm_url[0]
	oci_repository := sprintf("%s/packages", [repository])
	count(oci_repository) <= data.name_bytes_max
	reference := sprintf("%s:%s", [oci_repository, crypto.md5(file)])
	digest := oci.blob_digest(reference, "mediatype", data.mediatype.rpm)
	answer := blob(oci_repository, digest, data.cache_control.changing)
	answer.found
} else := mirrored if {
	input.method in data.methods.read
} else := forward(rpm_url[0][1]) if {
	input.method in data.methods.write
} else := forward("")

# files of mirrors

components := split(input.path, "/")

# An upstream may have a directory called repo, so a path can be read as a repository and a rest in several ways.
readings := [[repository, concat("/", array.slice(components, index + 1, count(components)))] |
	some index, component in array.slice(components, 0, data.components_max)
	component == "repo"
	repository := concat("/", array.slice(components, 1, index))
	regex.match(data.patterns.repository, repository)
	count(repository) + count("/packages") <= data.name_bytes_max
]

# By its name among the packages, or by its path among the files.
candidates := [blob(oci_repository, digest, data.cache_control.changing) |
	some [repository, path] in readings
	some [part, name, media_type] in [
		["packages", components[count(components) - 1], data.mediatype.rpm],
		["files", path, data.mediatype.file],
	]
	oci_repository := concat("/", [repository, part])
	digest := oci.blob_digest(concat(":", [oci_repository, crypto.md5(name)]), "mediatype", media_type)
	digest != ""
]

mirrored := candidates[count(candidates) - 1] if {
	count(candidates) > 0
} else := missing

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
