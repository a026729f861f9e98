# Cores forward no request to the program, so a user cannot send it something that looks like an event.
package router

import rego.v1

default output := {"action": "not_found", "reason": "this plugin only subscribes to events"}
