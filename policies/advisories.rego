# Every request below /artifacts/advisories/ goes to one instance of the plugin, which syncs one source at a time.
package router

import rego.v1

gossamer_presentation := {"label": "Advisories", "shows": "nothing", "verbs": []}

output := {"action": "forward", "repository": "artifacts/advisories/sources"}
