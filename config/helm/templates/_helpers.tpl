{{/* The audience of the tokens with which plugins join: no other release accepts them. */}}
{{- define "gossamer.audience" -}}
gossamer/{{ .Release.Namespace }}/{{ .Release.Name }}
{{- end }}

{{/* The name that stands for all cores. */}}
{{- define "gossamer.cores" -}}
{{ .Release.Name }}-mesh.{{ .Release.Namespace }}.svc:5002
{{- end }}

{{- define "gossamer.caSecret" -}}
{{ .Values.caSecret | default (printf "%s-ca" .Release.Name) }}
{{- end }}

{{- define "gossamer.adminSecret" -}}
{{ .Values.adminSecret | default (printf "%s-admin" .Release.Name) }}
{{- end }}

{{/* Takes the root and the name of a component. */}}
{{- define "gossamer.labels" -}}
{{- $root := index . 0 -}}
{ app.kubernetes.io/name: gossamer, app.kubernetes.io/instance: {{ quote $root.Release.Name }}, app.kubernetes.io/component: {{ index . 1 | quote }} }
{{- end }}

{{/* What Pod Security `restricted` demands of a pod. */}}
{{- define "gossamer.pod" -}}
automountServiceAccountToken: false
# A service called gossamer would set GOSSAMER_PORT and others.
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
terminationGracePeriodSeconds: 60
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- end }}

{{- define "gossamer.container" -}}
securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
{{- end }}

{{- define "gossamer.coreConfig" -}}
{{- $core := .Values.core -}}
mesh = {{ toJson .Values.mesh }}
data = "/var/lib/gossamer/data"
listen = "0.0.0.0:5000"
cluster.seeds = [{{ include "gossamer.cores" . | toJson }}]
ca = { certificate = "/run/gossamer/ca/tls.crt", key = "/run/gossamer/ca/tls.key" }
{{- if $core.tlsSecret }}

[tls]
certificate = "/run/gossamer/tls/tls.crt"
key = "/run/gossamer/tls/tls.key"
{{- end }}
{{- with $core.postgres }}{{ if .url }}

[registry.postgres]
url = {{ toJson .url }}
{{- if .secret }}
password_file = "/run/gossamer/postgres/password"
{{- end }}
{{- if .caSecret }}
ca = "/run/gossamer/postgres-ca/ca.crt"
{{- end }}
{{- end }}{{ end }}
{{- with $core.objects }}{{ if .url }}

[registry.objects]
url = {{ toJson .url }}
{{- if .secret }}
options_file = "/run/gossamer/objects/options"
{{- end }}
{{- range $key, $value := .options }}
options.{{ toJson $key }} = {{ toString $value | toJson }}
{{- end }}
{{- end }}{{ end }}
{{- $access := merge (dict "admin_token_file" "/run/gossamer/admin/token") $core.access }}
{{- if $core.accountsSecret }}{{ $_ := set $access "accounts" "/run/gossamer/accounts/accounts" }}{{ end }}

{{ toToml (dict "access" $access) }}
[[join.issuers]]
name = "kubernetes"
issuer = {{ toJson .Values.kubernetes.issuer }}
audience = [{{ include "gossamer.audience" . | toJson }}]
jwks = {{ toJson .Values.kubernetes.jwks }}
token_file = "/run/gossamer/kubernetes/token"
ca = "/run/gossamer/kubernetes/ca.crt"
{{- range $name, $plugin := merge (dict) .Values.plugins .Values.sidecars }}

[[join.rules]]
issuer = "kubernetes"
require = { sub = "system:serviceaccount:{{ $.Release.Namespace }}:{{ $.Release.Name }}-plugin-{{ $name }}" }
plugin = {{ toJson $name }}
media_types = {{ dig "mesh" "media_types" (list) $plugin | toJson }}
{{- end }}

{{ $core.config }}
{{- end }}
