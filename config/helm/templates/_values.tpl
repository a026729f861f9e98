{{/* Helm reads every number as a float, which `quote` prints as 1e+06 and `toToml` as 600.0. Only `toJson` keeps it. */}}

{{/* A string, a number or a boolean, as a quoted string. */}}
{{- define "gossamer.text" -}}
{{ ternary . (toJson .) (kindIs "string" .) | toJson }}
{{- end }}

{{/* A map whose values must be strings. */}}
{{- define "gossamer.texts" -}}
{{- $texts := dict }}
{{- range $key, $value := . }}
{{- if not (kindIs "invalid" $value) }}
{{- $_ := set $texts $key (ternary $value (toJson $value) (kindIs "string" $value)) }}
{{- end }}
{{- end }}
{{- toJson $texts }}
{{- end }}

{{/* The items of a list of objects. A `value`, as variables and tolerations have it, must be a string. */}}
{{- define "gossamer.items" -}}
{{- range . }}
- {{ merge (include "gossamer.texts" (pick . "value") | fromJson) (omit . "value") | toJson }}
{{- end }}
{{- end }}

{{/* Refuses a number whose last digits Helm has lost. Takes the path of a value, and the value. */}}
{{- define "gossamer.checkNumbers" -}}
{{- $path := index . 0 }}
{{- $value := index . 1 }}
{{- if or (kindIs "map" $value) (kindIs "slice" $value) }}
{{- range $key, $inner := $value }}{{ include "gossamer.checkNumbers" (list (printf "%s.%v" $path $key) $inner) }}{{ end }}
{{- else if and (kindIs "float64" $value) (or (ge $value 9007199254740992.0) (le $value -9007199254740992.0)) }}
{{- fail (printf "%s has more digits than Helm keeps: put it in quotes, or use --set" (trimPrefix "." $path)) }}
{{- end }}
{{- end }}

{{/* Any value as TOML, on one line. */}}
{{- define "gossamer.toml" -}}
{{- if kindIs "map" . -}}
{ {{ include "gossamer.tomlPairs" . | trim | replace "\n" ", " }} }
{{- else if kindIs "slice" . -}}
[{{ range $place, $item := . }}{{ if $place }}, {{ end }}{{ include "gossamer.toml" $item }}{{ end }}]
{{- else -}}
{{ toJson . }}
{{- end }}
{{- end }}

{{/* A map as lines of TOML, which has no null. */}}
{{- define "gossamer.tomlPairs" -}}
{{- range $key, $value := . }}
{{- if not (kindIs "invalid" $value) }}
{{ ternary $key (toJson $key) (regexMatch "^[A-Za-z0-9_-]+$" $key) }} = {{ include "gossamer.toml" $value }}
{{- end }}
{{- end }}
{{- end }}
