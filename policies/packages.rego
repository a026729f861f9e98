# An example for [admission] in core.toml, for every format: nobody downloads a blocked version, or one that an upstream
# has published only lately. Its data, of which each key is optional:
#
#   {
#     "blocked": {"npm": {"left-pad": ["1.3.0"]}, "pypi": {"demo": ["*"]}},
#     "minimum_age_days": 3,
#     "age_exceptions": {"npm": {"left-pad": ["1.3.1"]}}
#   }
package admission

import rego.v1

# Yanking and deprecating are pushes, and must stay possible for a blocked version.
output := {"action": "forward"} if {
	input.access.action == "push"
} else := {"action": "deny", "reason": "the file was purged"} if {
	input.access.artifact.artifact_type == "application/vnd.gossamer.blob.v1"
	startswith(input.access.repository, "artifacts/")
	endswith(input.access.repository, "upstream")
} else := deny("is blocked") if {
	is_among(data.blocked)
} else := deny(sprintf("was published at %s, less than %v days ago", [release.published, minimum_age_days])) if {
	release.upstream
	not is_old_enough
	not is_excepted
} else := {"action": "forward"}

release := input.access.artifact.package

deny(why) := {"action": "deny", "reason": sprintf("%s %s %s", [release.name, release.version, why])}

is_among(listed) if {
	some name, versions in listed[release.format]
	spelled(name) == release.name
	some version in versions
	version in {release.version, general_version, "*"}
}

# cargo's 1.0.0 also names 1.0.0+build, and Maven's 1.0-SNAPSHOT all its builds.
general_version := split(release.version, "+")[0] if {
	release.format == "cargo"
} else := regex.replace(release.version, `[0-9]{8}[.][0-9]{6}-[0-9]+$`, "SNAPSHOT")

spelled(name) := replace(replace(lower(name), "_", "-"), ".", "-") if {
	release.format in {"cargo", "pypi"}
} else := lower(name) if {
	release.format == "nuget"
} else := name

is_excepted if is_among(data.age_exceptions)

default minimum_age_days := 3

minimum_age_days := data.minimum_age_days

is_old_enough if {
	age_ns := time.now_ns() - time.parse_rfc3339_ns(release.published)
	age_ns >= minimum_age_days * time.parse_duration_ns("24h")
}
