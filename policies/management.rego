# Routes the calls of a management API in Beskar's style to the owner of the repository that the JSON body or the query
# names. The routers of mirror and ostree end with this module. pypi.rego has a copy of its rules.
package management

import rego.v1

default named := ""

named := object.get(request.body(), "repository", "")

forward(repository) := {"action": "forward", "repository": repository}

decision := forward("") if {
	split(input.path, "/")[5] == "doc"
} else := forward(named) if {
	is_string(named)
	named != ""
} else := forward(repository) if {
	not is_array(request.body()) # which could name another repository, unseen here
	repository := input.query.repository[0]
	repository != ""
} else := {"action": "not_found", "reason": "no repository is named"} if {
	is_object(request.body())
	named == ""
} else := forward("")
