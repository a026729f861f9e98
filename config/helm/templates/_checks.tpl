{{/* Refuses the values with which a core or a plugin of this version would not start, while the old pods still run.
The defaults of 0.4.0, which `helm upgrade --reuse-values` brings along, are empty or false. */}}
{{- define "gossamer.checkRemoved" -}}
{{- $core := .Values.core }}
{{- $found := list }}
{{- if $core.accountsSecret }}{{ $found = append $found "core.accountsSecret" }}{{ end }}
{{- range $key := include "gossamer.removedFromAccess" . | splitList " " }}
{{- if get ($core.access | default dict) $key }}{{ $found = append $found (printf "core.access.%s" $key) }}{{ end }}
{{- end }}
{{- range $key := list "access.rules" "caches" "webhooks" "collection.rules" }}
{{- $name := printf `(registry\.)?%s` (regexQuoteMeta $key) }}
{{- /* As a table, or as a list that has one. */}}
{{- if regexMatch (printf `(?m)^[ \t]*(\[\[ *%s *\]\]|%s *= *\[\s*\{)` $name $name) ($core.config | default "") }}
{{- $found = append $found (printf "%s in core.config" $key) }}
{{- end }}
{{- end }}
{{- if regexMatch `(?m)^[ \t]*safe_defaults *= *false` ($core.config | default "") }}
{{- $found = append $found "safe_defaults in core.config" }}
{{- end }}
{{- range $plugin, $its := .Values.plugins }}{{ range ($its | default dict).env }}
{{- if has .name (list "GOSSAMER_YUM_NETRC" "GOSSAMER_HIDING_UPLOADS") }}
{{- $found = append $found (printf "%s in plugins.%s.env" .name $plugin) }}
{{- end }}
{{- end }}{{ end }}
{{- if $found }}
{{- fail (printf "0.5.0 no longer reads %s. Stop the cores, run `gossamer upgrade` in a pod as \"Upgrading from 0.4.0\" in docs/operating/kubernetes.md shows, and then remove these values. A new release takes users, rules, repositories and webhooks in the value `apply`" (join ", " $found)) }}
{{- end }}
{{- end }}

{{- define "gossamer.removedFromAccess" -}}
accounts anonymous_pull first_hash_end rules update_includes_configure
{{- end }}

{{/* `gossamer apply` would refuse them too, but only after Helm has stored them. Takes the value `apply`. */}}
{{- define "gossamer.checkNoSecrets" -}}
{{- range .users }}{{ if .password }}
{{- fail (printf "apply.users: give %v a password_hash in place of the password, or use `gossamer user passwd` afterwards" .name) }}
{{- end }}{{ end }}
{{- range .webhooks }}{{ if .secret }}
{{- fail (printf "apply.webhooks: set the secret of %v with `gossamer webhook set` afterwards" .name) }}
{{- end }}{{ end }}
{{- range $repository := .repositories }}
{{- range append (.logins | default list) (.upstream | default dict) }}{{ if or .secret .client_key }}
{{- fail (printf "apply.repositories: set the secret of %v with `gossamer repo set` afterwards" $repository.name) }}
{{- end }}{{ end }}
{{- end }}
{{- end }}
