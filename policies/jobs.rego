# Every request below /artifacts/jobs/ is forwarded to the plugin: those of a project to the instance that owns it.
package router

import rego.v1

# Tells cores that a project is one segment, so that the events of all below it go to the same instance.
gossamer_routes := [{"path": "/{repository}/{rest*}", "action": "output"}]

# Projects have a page of their own.
gossamer_presentation := {"label": "Jobs", "shows": "nothing", "verbs": []}

default output := {"repository": "", "redirect_url": "", "found": true}

output := {"repository": repository, "redirect_url": "", "found": true} if {
	[_, repository] := regex.find_all_string_submatch_n(project, input.path, 1)[0]
}

project := `^/(artifacts/jobs/[a-z0-9]+(?:[._-][a-z0-9]+)*)(?:/|$)`
