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
	"packages": `packages/(?:.*/)?(?P<package>[^/]+)-(?P<version>[^/-]+-[^/-]+)\.[^./-]+\.rpm`,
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
			"title": "Add the repository",
			"step": "setup",
			"text": add_repository,
			"note": concat(" ", [
				"As root. dnf checks the metadata if it is signed, and packages with the keys in the repository's settings, or in a file that you name.",
				"Without such keys, as in a snapshot, or if you answer none, the signatures of packages are not checked. The command says what stays unchecked.",
			]),
		},
		{"title": "Log in", "step": "login", "text": `{netrc}`},
		{"title": "Install", "text": `dnf install --refresh {package}{if version}-{version}{end}`},
		{"title": "Download", "text": `curl -fL{if login} --netrc{end} -o ./{file} {url}/repo/{path}`},
		{
			"title": "Upload a package",
			"step": "publish",
			"text": `curl --fail-with-body{if login} --netrc{end} -gT {ask FILE} {url}/repo/`,
		},
	],
}

# Only our own 404 says that something is absent. Any other failure ends the command, so that it turns no check off.
add_repository := `(
  fail() { echo "$*" >&2; exit 1; }
  work=$(mktemp -d) || exit; trap 'rm -r "$work"' EXIT
  has() {
    code=$({if login}echo "Authorization: Bearer {token}" | {end}curl{if login} -H @-{end} -sSL -w '%{http_code}' -o "$work/got" "$1") || exit
    test $code = 200 && return
    test $code = 404 && grep -q 'no such file' "$work/got" || fail "Cannot get $1: status $code"
    return 1
  }
  url={url}/repo to=/etc/yum.repos.d/{id} key={ask KEYFILE auto} packages=1 metadata=0
  has $url/repodata/repomd.xml || fail 'There is no metadata yet: upload or sync first.'
  if test "$key" = auto; then
    has '{core}/artifacts/yum/api/v1/repository?repository=artifacts/yum/{repository}' &&
      key=$(grep -o '"gpg_key": *"[^"]*"' "$work/got") || fail 'Cannot read the settings: name a key file, or answer none.'
    echo "$key" | cut -d '"' -f 4 | base64 -d >"$work/keys" || exit
    test -s "$work/keys" || { packages=0; echo 'No key for packages: their signatures will NOT be checked.'; }
  elif test "$key" = none; then
    packages=0; : >"$work/keys"; echo 'The signatures of packages will NOT be checked.'
  else
    cat -- "$key" >"$work/keys" || exit
  fi
  if has $url/repodata/repomd.xml.asc; then
    metadata=1
    has $url/repodata/repomd.xml.key && { echo; cat "$work/got"; } >>"$work/keys"
    test -s "$work/keys" || fail 'The metadata is signed, but its key is not here: name a key file.'
  else
    echo 'The metadata is not signed, and will NOT be checked.'
  fi
  cp "$work/keys" $to.asc &&{if login} umask 077 && rm -f $to.repo &&{end}
  printf '%s\n' '[{id}]' name={id} baseurl=$url \
    gpgcheck=$packages repo_gpgcheck=$metadata gpgkey=file://$to.asc{if login} username=token "password={token}"{end} >$to.repo
)`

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
