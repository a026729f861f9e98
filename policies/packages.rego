# An example for [admission] in core.toml, for every format: nobody downloads a blocked version, or one that an upstream
# has published only lately. Its data, of which each key is optional:
#
#   {
#     "blocked": {"npm": {"left-pad": ["1.3.0"]}, "pypi": {"demo": ["*"]}},
#     "minimum_age_days": 3,
#     "age_exceptions": {"npm": {"left-pad": ["1.3.1"]}},
#     "more_formats": ["conda"]
#   }
#
# docs/operating/admission.md says how versions are written.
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
	some version in versions_in(data.blocked)
	canonical(version) in matching_versions
} else := deny(sprintf("was published at %s, less than %v days ago", [release.published, minimum_age_days])) if {
	release.upstream
	not is_old_enough
	not is_excepted
} else := {"action": "forward"}

release := input.access.artifact.package

deny(why) := {"action": "deny", "reason": sprintf("%s %s %s", [release.name, release.version, why])}

# Only the exact version, so that a new build cannot use an old exception. In cargo, a version has only one build.
is_excepted if {
	some version in versions_in(data.age_exceptions)
	version in {release.version, snapshot, "*"}
}

is_excepted if {
	release.format == "cargo"
	without(release.version, build) in versions_in(data.age_exceptions)
}

default minimum_age_days := 3

minimum_age_days := data.minimum_age_days

is_old_enough if {
	age_ns := time.now_ns() - time.parse_rfc3339_ns(release.published)
	age_ns >= minimum_age_days * time.parse_duration_ns("24h")
}

# Names and versions

versions_in(listed) := {version |
	some name, versions in listed[release.format]
	spelled(name) == release.name
	some version in versions
}

spelled(name) := regex.replace(lower(name), `[-_.]+`, "-") if {
	release.format == "pypi"
} else := regex.replace(lower(name), `[_.]`, "-") if {
	release.format == "cargo"
} else := lower(name) if {
	release.format in {"apt", "nuget"}
} else := name

matching_versions contains "*"

matching_versions contains canonical(release.version)

matching_versions contains canonical(version) if some version in general_versions

# What stands for all builds of a version.
general_versions := {without(release.version, build)} if {
	release.format == "pypi"
} else := {version |
	some whole in {release.version, without(release.version, `^[0-9]+:`), concat(":", ["0", release.version])}
	some version in {whole, without(whole, `-[^-]*$`), regex.replace(whole, rebuild[release.format], "${1}")}
} if {
	release.format in {"apt", "yum"}
} else := {snapshot}

snapshot := regex.replace(release.version, `[0-9]{8}[.][0-9]{6}-[0-9]+$`, "SNAPSHOT")

build := `[+].*`

# The ends of 5.6.0-1+b1 and 5.6.0-1.el9.
rebuild := {"apt": `(.)[+]b[0-9]+$`, "yum": `(-[0-9.]+)[.][a-z][^-]*$`}

# One text for all the spellings that a format takes for the same version.
canonical(version) := without_zeros(without(version, `^v|[+].*`)) if {
	release.format in {"cargo", "go", "helm", "npm"}
} else := without_zeros(without(lower(version), build)) if {
	release.format == "nuget"
} else := without_zeros(regex.replace(version, `[.]?([A-Za-z]+)[.]?`, "${1}")) if {
	release.format == "gems"
} else := without_zeros(without(lower(version), `[-.](final|ga|release)$`)) if {
	release.format == "maven"
} else := without_zeros(pep_440(version)) if {
	release.format == "pypi"
} else := version

without(text, pattern) := regex.replace(text, pattern, "")

# 1.02.0 is 1.2.
without_zeros(version) := short if {
	unpadded := regex.replace(version, `(^|[^0-9])0+([0-9])`, "${1}${2}")
	short := regex.replace(unpadded, `^([0-9!.]*?[0-9])(?:[.]0)+($|[^0-9.]|[.][^0-9])`, "${1}${2}")
}

# A missing number is 0, so each gets a leading zero, which without_zeros removes.
pep_440(version) := concat("+", array.concat([development], local)) if {
	parts := split(without(lower(version), `^v?(0+!)?`), "+")
	local := [regex.replace(part, `[-_]`, ".") | some part in array.slice(parts, 1, 2)]
	alpha := regex.replace(parts[0], `[-_.]?(alpha|beta|a|b)[-_.]?`, "${1}0")
	short := strings.replace_n({"alpha": "a", "beta": "b"}, alpha)
	candidate := regex.replace(short, `[-_.]?(preview|pre|rc|c)[-_.]?`, "c0")
	post := regex.replace(candidate, `[-_.]?(post|rev|r)[-_.]?`, ".post0")
	development := replace(regex.replace(post, `[-_.]?dev[-_.]?`, ".dev0"), "-", ".post")
}

# The check of the data, which is the input of these rules. A core refuses the data unless the set is empty.

gossamer_mistakes contains sprintf("%q is not among the keys %s", [key, concat(", ", sort(object.keys(kinds)))]) if {
	some key, _ in input
	not kinds[key]
}

gossamer_mistakes contains sprintf("%s must be a JSON %s", [key, kinds[key]]) if {
	some key, value in input
	type_name(value) != kinds[key]
}

gossamer_mistakes contains sprintf("%s: %q is not among the formats %s; name others in more_formats", [key, format, known]) if {
	some [key, format, _] in lists
	not formats[format]
	not format in object.get(input, "more_formats", [])
	known := concat(", ", sort(object.keys(formats)))
}

gossamer_mistakes contains sprintf(`%s.%s must look like {"NAME": ["VERSION"]}`, [key, format]) if {
	some [key, format, packages] in lists
	not is_object(packages)
}

gossamer_mistakes contains sprintf("%s.%s: %s", [key, format, mistake(format, name, versions)]) if {
	some [key, format, packages] in lists
	is_object(packages)
	some name, versions in packages
}

gossamer_mistakes contains "minimum_age_days cannot be negative" if input.minimum_age_days < 0

kinds := {"age_exceptions": "object", "blocked": "object", "minimum_age_days": "number", "more_formats": "array"}

lists := [[key, format, packages] |
	some key in ["age_exceptions", "blocked"]
	is_object(input[key])
	some format, packages in input[key]
]

mistake(format, name, versions) := sprintf("%q is not the name of one package, such as %s", [name, example]) if {
	not is_whole(syntax(format).name, name)
	example := syntax(format).example
} else := sprintf(`%q needs a list such as ["1.0.0"], or ["*"] for all versions`, [name]) if {
	true in {type_name(versions) != "array", versions == []}
} else := sprintf(`%s of %q is neither one whole version in quotes nor "*"`, [json.marshal(wrong[0]), name]) if {
	wrong := [version | some version in versions; not is_version(format, version)]
}

is_version(format, version) if {
	version == "*"
} else if {
	is_string(version)
	is_whole(syntax(format).version, version)
	not is_whole(concat("|", not_versions), lower(version))
}

is_whole(pattern, text) if regex.match(sprintf("^(?:%s)$", [pattern]), text)

# Words, ranges, and the ends of file names.
not_versions := [
	`all|latest|release`,
	`[0-9.]+([.]x|[+])`,
	`.*[.][.].*`,
	`[^+]*-[0-9].*[._](aarch64|amd64|arm64|deb|i686|noarch|ppc64le|rpm|s390x|src|x86_64)`,
]

syntax(format) := object.get(formats, format, {"example": "demo", "name": `[^\s*]+`, "version": `\w[^\s*<>=,]*`})

formats := {
	"apt": {"example": "xz-utils", "name": `[\w.+-]+`, "version": `[0-9][\w.:+~-]*`},
	"cargo": {"example": "serde", "name": `[\w.-]+`, "version": semantic_version},
	"gems": {"example": "rack", "name": `[\w.-]+`, "version": `[0-9][\w.]*`},
	"go": {"example": "example.org/module", "name": `[\w.~/-]*[\w~-]`, "version": semantic_version},
	"helm": {"example": "nginx", "name": `[\w.+-]+`, "version": `v?[0-9][0-9A-Za-z.+-]*`},
	"maven": {"example": "GROUP:ARTIFACT", "name": `[^\s*:/]+:[^\s*:/@]+`, "version": `\w[\w.+~-]*`},
	"npm": {"example": "@scope/name", "name": `(@[^\s*@/]+/)?[^\s*@/]+`, "version": semantic_version},
	"nuget": {"example": "Acme.Text", "name": `[\pL\w.-]+`, "version": `[0-9][\w.+-]*`},
	"pypi": {"example": "requests", "name": `[\w.-]+`, "version": `[vV]?[0-9!.]+(-[0-9]+)?([-_.]?[A-Za-z+][\w.+-]*)?`},
	"yum": {"example": "xz-libs", "name": `[\w.+-]+`, "version": `([0-9]+:)?[\w.+~^]+(-[\w.+~^]+)?`},
}

semantic_version := `v?[0-9]+[.][0-9]+[.][0-9]+([-+A-Za-z][\w.+-]*)?`
