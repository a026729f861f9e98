# Routes the requests of a package format, such as npm. Its description gives the data.
#
#   /artifacts/<format>/<repository>/...   by data.routes: a file from the registry, or the owner of the repository
#   /artifacts/<format>/api/v1/...         the owner of the repository that the JSON body or the query names
package router

import rego.v1

gossamer_routes := array.concat([{"path": "/api/{rest*}", "action": "output"}], data.routes)

gossamer_refusals := {"body": data.error, "challenge": data.challenge}

gossamer_presentation := {
	"label": data.label,
	"shows": "packages",
	"parts": "files|upstream",
	"hidden_names": concat("|", array.concat([`.*/\.deleted`], data.hidden_names)),
	"verbs": data.verbs,
	"actions": {
		"delete_repository": concat("", ["/api/v1/repository?repository=artifacts/", data.name, "/{repository}"]),
		"delete_version": concat("", [
			"/api/v1/repository/packages?repository=artifacts/", data.name,
			"/{repository}&package={package}&version={version}&exact=true",
		]),
		"fetched": "/upstream",
		"promote": "version",
		"snapshot": true,
	},
	"sync": true,
	"commands": data.commands,
}

output := data.management.decision if {
	startswith(input.path, concat("", ["/artifacts/", data.name, "/api/v1/"]))
} else := {
	"action": "not_found",
	"reason": concat("", [
		"no such path or method: a repository is /artifacts/", data.name,
		"/NAME/, with one lower-case name, and needs cores of 0.2.0 or later",
	]),
}

