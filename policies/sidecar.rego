# The router of a sidecar whose manifest names none. Everything is forwarded to the program. A request below
# /artifacts/<plugin>/<name> is about the repository of that name: it needs rights on that repository only, and goes to
# the instance that owns it. Any other request needs rights on artifacts/<plugin>, and goes to any instance.
package router

import rego.v1

# Cores that know routes need not evaluate `output` for these.
gossamer_routes := [
	{"path": "/api/{rest*}", "action": "output"},
	route(["GET", "HEAD", "OPTIONS"], ["pull"]),
	route(["PUT", "POST"], ["push"]),
	route(["PATCH"], ["push", "update"]),
	route(["DELETE"], ["delete"]),
]

route(methods, rights) := {"path": "/{repository}/{rest*}", "methods": methods, "right": rights, "action": "forward"}

default output := {"repository": "", "redirect_url": "", "found": true}

output := {"repository": repository, "redirect_url": "", "found": true} if {
	pattern := `^/(artifacts/[^/]+/([a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*))(?:/|$)`
	[_, repository, name] := regex.find_all_string_submatch_n(pattern, input.path, 1)[0]

	# A management call may be about any repository.
	name != "api"
}
