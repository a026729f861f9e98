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
	"actions": {
		"delete_repository": "/api/v1/repository?repository=artifacts/ostree/{repository}",
		"promote": "repository",
		"snapshot": true,
	},
	"sync": true,
	"commands": [
		{
			"title": "Create a local repository with this remote",
			"step": "setup",
			"text": add_remote,
			"note": concat(" ", [
				"Get the public keys from the publisher. Keyfile is that of the commits; if they are unsigned, answer none, and they are not checked.",
				"A summary with an OpenPGP signature is always checked, with Summarykey if it has a key of its own.",
			]),
		},
		{"title": "List the refs", "text": `ostree remote refs --repo={id} origin`},
		{"title": "Pull a ref", "text": `ostree pull --repo={id} origin {ask REF}`},
		{
			"title": "Push a local repository",
			"step": "publish",
			"text": `gossamer push ostree --address {core} --repo {repository} {ask DIRECTORY}`,
		},
	],
}

# Only our own 404 says that something is absent. Any other failure ends the command, so that it turns no check off.
add_remote := `(
  fail() { echo "$*" >&2; exit 1; }
  work=$(mktemp -d) || exit; trap 'rm -r "$work"' EXIT
  has() {
    code=$({if login}echo "Authorization: Bearer {token}" | {end}curl{if login} -H @-{end} -sSL -w '%{http_code}' -o "$work/got" "$1") || exit
    test $code = 200 && return
    test $code = 404 && grep -q 'no such file' "$work/got" || fail "Cannot get $1: status $code"
    return 1
  }
  repo={id} key={ask KEYFILE} other={ask SUMMARYKEY same} commits=true summary=true keys=()
  test "$other" = same && other=$key
  if test "$key" = none; then
    commits=false; echo 'The signatures of commits will NOT be checked.'
  else
    test -s "$key" || fail 'Name the file with the key of the commits, or answer none.'
    keys+=(-k "$key")
  fi
  if has {url}/repo/summary.sig && grep -qa ostree.gpgsigs "$work/got"; then
    test -s "$other" || fail 'The summary is signed: name the file with its key.'
    keys+=(-k "$other")
  else
    summary=false; echo 'The summary has no OpenPGP signature, and will NOT be checked.'
  fi
  ostree init --repo=$repo --mode=archive &&{if login} chmod 600 $repo/config &&{end}
  printf '%s\n' '[remote "origin"]' gpg-verify=$commits gpg-verify-summary=$summary \
    "url={scheme}://{if login}token:{token}@{end}{address}/repo" >>$repo/config &&
  if $commits || $summary; then ostree remote gpg-import --repo=$repo "${keys[@]}" origin; fi
)`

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

