# Every request below /artifacts/<plugin>/ is forwarded to the plugin: those below /artifacts/<plugin>/<repository> to the
# instance that owns the repository and receives its events, all others to any instance.
package router

import rego.v1

# Tells cores that a repository is one segment, so that the events of all below it go to the same instance.
gossamer_routes := [{"path": "/{repository}/{rest*}", "action": "output"}]

default output := {"repository": "", "redirect_url": "", "found": true}

output := {"repository": repository, "redirect_url": "", "found": true} if {
	[_, repository] := regex.find_all_string_submatch_n(data.repository, input.path, 1)[0]
}
