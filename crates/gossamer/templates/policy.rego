# Routes /artifacts/<plugin>/<repository>/<name>. The core itself serves a file; the program stores and deletes it.
package router

import rego.v1

# The core checks the user's right on the repository, and forwards to the instance that owns it.
gossamer_routes := [
	{"path": "/{repository+}/{name}", "action": "file"},
	{"path": "/{repository+}/{name}", "action": "forward", "methods": ["PUT"], "right": "push"},
	{"path": "/{repository+}/{name}", "action": "forward", "methods": ["DELETE"], "right": "delete"},
]

# Decides what no route matches.
default output := {"action": "not_found", "reason": "files are at /artifacts/PLUGIN/REPOSITORY/NAME"}
