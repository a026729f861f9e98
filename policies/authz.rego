# Who may do what on a core. Evaluated before every action, and memoised: decisions depend on nothing but this input.
#
# input.access.principal  {name, kind, groups}
#     kind  anonymous, admin, core, plugin (certificate of the mesh), password, robot, oidc or certificate (users)
#     name  anonymous, admin, core, plugin/<name>, user/<name>, robot/<name>, oidc/<issuer>/<subject>, certificate/<name>
#     groups  <group> of an account, <issuer>/<group>, certificate/<unit>
# input.access.action     pull; push (content without a tag, a plugin's management API); create (a new tag);
#                         update (a tag moves to another manifest); delete; list; administer; deploy (what a
#                         plugin runs as code); observe (reading the admin API; asked only if a rule grants it);
#                         configure (changing a repository's settings, and promoting into it)
# input.access.included_in for configure: the action that also allows it, unless a team's role gives that action
# input.access.repository undefined for the mesh as a whole: the catalog, the admin API, and pull of /v2/ itself
# input.access.tag        for create, update, and delete of a tag. Undefined for these where a request to a plugin, such
#                         as a sync of a mirror, may change any tag of the repository
# input.access.is_part    true if the name means a part of a repository, and could also mean a nested one. The project
#                         tools of artifacts/pypi/acme is such a part; the repository artifacts/pypi/acme/tools is none
# input.access.is_wanted  for a plugin's pull that was refused without it: true if the plugin claims or subscribes to
#                         something in the repository, or if that is public
# input.access.namespace  what ${user} stands for in a rule: the user's name, if it can be a component of a repository's,
#                         and no deleted user has had it
# input.access.candidates the places in data.rules of rules that may apply. Undefined for a policy in access.policy
# data.open               true only in `gossamer dev` and with access.mode = "open", on loopback
# data.rules              the rules of the catalog: [{principals, repositories, actions}]. Last come
#                         the roles of teams, as rules that also have team and role
#
# The action "forward" lets the request through; "deny" has the status and the reason for the client.
package authz

import rego.v1

# A policy without this line is asked about create or update instead, and then this one decides about configure.
gossamer_configure := true

default output := {"action": "deny", "status": 403, "reason": "not allowed for this principal"}

output := {"action": "forward"} if {
	allow
} else := {"action": "deny", "status": 401, "reason": "authentication required"} if {
	principal.kind == "anonymous"
}

principal := input.access.principal

action := input.access.action

repository := input.access.repository

# In open mode, on loopback, everyone may do everything.
allow if data.open == true

allow if principal.kind == "admin"

# Every user may log in and list the catalog, which shows only what the user may pull.
allow if {
	not input.access.repository
	action in {"pull", "list"}
	is_user
}

# A plugin may do everything in its own repositories.
allow if {
	principal.kind == "plugin"
	startswith(repository, sprintf("artifacts/%s/", [trim_prefix(principal.name, "plugin/")]))
}

# Like a user, it may log in and list what it may pull. Its name stands for it as a whole.
allow if {
	principal.kind == "plugin"
	object.get(input.access, "repository", "") in {"", concat("/", ["artifacts", trim_prefix(principal.name, "plugin/")])}
	action in {"pull", "list"}
}

allow if {
	principal.kind == "plugin"
	input.access.is_wanted
	action == "pull"
}

# The jobs plugin follows all pushes, and gives each project only what its deployer may pull.
allow if {
	principal.name in {"core", "plugin/jobs"}
	action in {"pull", "list"}
}

# Grants from rules.
allow if {
	some rule in rules
	is_meant(rule)
	some given in rule.actions
	action in implied[given]
	is_there(rule)
}

allow if {
	input.access.included_in
	some rule in rules
	not rule.team
	is_meant(rule)
	some given in rule.actions
	input.access.included_in in implied[given]
	is_there(rule)
}

rules := [data.rules[place] | some place in input.access.candidates] if {
	input.access.candidates
} else := data.rules

is_user if principal.kind in {"password", "robot", "oidc", "certificate"}

# Keycloak names a group by its path, such as /dev. A rule may write that as company/dev or as company//dev.
groups := array.concat(principal.groups, [concat("/", [issuer, trim_prefix(group, root)]) |
	principal.kind == "oidc"
	issuer := split(principal.name, "/")[1]
	root := concat("", [issuer, "//"])
	some group in principal.groups
	startswith(group, root)
])

is_meant(rule) if principal.name in rule.principals

is_meant(rule) if {
	some pattern in rule.principals
	contains(pattern, "*")
	principal.kind != "anonymous"
	glob.match(pattern, ["/"], principal.name)
}

is_meant(rule) if {
	some group in groups
	concat("/", ["group", group]) in rule.principals
}

is_meant(rule) if {
	some pattern in rule.principals
	startswith(pattern, "group/")
	contains(pattern, "*")
	some group in groups
	glob.match(pattern, ["/"], concat("/", ["group", group]))
}

# Clients that have logged in always send their credentials, and must not lose what is public by that.
is_meant(rule) if {
	"anonymous" in rule.principals
	action == "pull"
	is_user
}

is_meant(rule) if {
	"authenticated" in rule.principals
	is_user
}

is_there(rule) if {
	some pattern in rule.repositories
	glob.match(for_user(pattern), ["/"], repository)
}

# Where it stays, ${user} matches no name.
for_user(pattern) := replace(pattern, "${user}", object.get(input.access, "namespace", "${user}"))

# A plugin stores its repository artifacts/static/docs in OCI repositories below that name, so a grant on
# artifacts/static/docs/** includes artifacts/static/docs itself. That does not hold for tags and parts: an OCI repository of
# that name may belong to another repository of the plugin.
is_there(rule) if {
	not input.access.tag
	not input.access.is_part
	startswith(repository, "artifacts/")
	some pattern in rule.repositories
	endswith(pattern, "/**")
	glob.match(trim_suffix(for_user(pattern), "/**"), ["/"], repository)
}

# The mesh as a whole has no name. Anonymous clients are always challenged there, even if everything is public: clients
# send a request to `/v2/` to find out whether to log in.
is_there(rule) if {
	not input.access.repository
	principal.kind != "anonymous"
	reaches_mesh(rule)
}

reaches_mesh(_) if not action in {"administer", "observe"}

# The admin API reaches every repository, so a rule for some of them does not open it.
reaches_mesh(rule) if count(rule.repositories) == 0

reaches_mesh(rule) if "**" in rule.repositories

# The actions that a grant implies. Tags need content, so setting them implies pushing it; the catalog lists only what
# may be pulled, so pulling implies listing.
implied := {
	"pull": {"pull", "list"},
	"push": {"push", "create", "update"},
	"create": {"push", "create"},
	"update": {"push", "update"},
	"delete": {"delete"},
	"list": {"list"},
	"administer": {"administer"},
	"observe": {"observe"},
	"deploy": {"deploy"},
	"configure": {"configure"},
	"*": {"pull", "push", "create", "update", "delete", "list", "configure"},
}
