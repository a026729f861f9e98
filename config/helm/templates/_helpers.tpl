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

{{/* Where a pod runs. Takes the root, and the values of a component, which replace those for all pods. */}}
{{- define "gossamer.placement" -}}
{{- $all := (index . 0).Values }}
{{- $its := index . 1 }}
{{- with dig "nodeSelector" $all.nodeSelector $its }}
nodeSelector: {{ include "gossamer.texts" . }}
{{- end }}
{{- with dig "tolerations" $all.tolerations $its }}
tolerations: {{- include "gossamer.items" . }}
{{- end }}
{{- with dig "affinity" $all.affinity $its }}
affinity: {{ toJson . }}
{{- end }}
{{- end }}

{{/* The secrets that core.toml names, by their directories below /run/gossamer. */}}
{{- define "gossamer.coreSecrets" -}}
{{- $core := .Values.core }}
{{- dict "ca" (include "gossamer.caSecret" .) "admin" (include "gossamer.adminSecret" .) "tls" $core.tlsSecret "postgres" $core.postgres.secret "postgres-ca" $core.postgres.caSecret "objects" $core.objects.secret | include "gossamer.texts" }}
{{- end }}

{{/* Every node records there what is hidden from jobs. Takes the values of a component, which may have a volume for it. */}}
{{- define "gossamer.mountsVarTmp" -}}
{{- range .volumeMounts }}{{ if eq .mountPath "/var/tmp" }}true{{ end }}{{ end }}
{{- end }}

{{/* What a container needs to use core.toml. */}}
{{- define "gossamer.coreMounts" -}}
- { name: data, mountPath: /var/lib/gossamer }
- { name: tmp, mountPath: /tmp }
{{- if not (include "gossamer.mountsVarTmp" .Values.core) }}
- { name: var-tmp, mountPath: /var/tmp }
{{- end }}
- { name: config, mountPath: /run/gossamer/config, readOnly: true }
- { name: kubernetes, mountPath: /run/gossamer/kubernetes, readOnly: true }
{{- range $volume, $secret := include "gossamer.coreSecrets" . | fromJson }}{{ if $secret }}
- { name: {{ $volume }}, mountPath: /run/gossamer/{{ $volume }}, readOnly: true }
{{- end }}{{ end }}
{{- include "gossamer.items" .Values.core.volumeMounts }}
{{- end }}

{{/* The volumes of those mounts, except `data`. */}}
{{- define "gossamer.coreVolumes" -}}
- { name: tmp, emptyDir: {} }
{{- if not (include "gossamer.mountsVarTmp" .Values.core) }}
- { name: var-tmp, emptyDir: {} }
{{- end }}
- { name: config, configMap: { name: {{ .Release.Name }}-core } }
# For the keys of the API server, which every service account may read.
- name: kubernetes
  projected:
    sources:
      - serviceAccountToken: { path: token }
      - configMap: { name: kube-root-ca.crt }
{{- range $volume, $secret := include "gossamer.coreSecrets" . | fromJson }}{{ if $secret }}
- { name: {{ $volume }}, secret: { secretName: {{ quote $secret }}, defaultMode: 288 } }
{{- end }}{{ end }}
{{- include "gossamer.items" .Values.core.volumes }}
{{- end }}

{{/* After `helm upgrade --reuse-values`, the values of a newer chart are missing: hence the parentheses. */}}
{{- define "gossamer.publicUrl" -}}
{{- if .Values.core.publicUrl }}{{ .Values.core.publicUrl }}{{ else if and (.Values.ingress).host (not (contains "*" .Values.ingress.host)) }}https://{{ .Values.ingress.host }}{{ end }}
{{- end }}

{{- define "gossamer.coreConfig" -}}
{{- $core := .Values.core -}}
{{- /* In TOML, top-level keys have to come before every table. */ -}}
{{- $more := $core.config | default "" -}}
{{- $moreKeys := regexSplit "(?m)^[ \t]*\\[" $more 2 | first | default "" -}}
mesh = {{ include "gossamer.text" .Values.mesh }}
data = "/var/lib/gossamer/data"
listen = "0.0.0.0:5000"
cluster.seeds = [{{ include "gossamer.cores" . | toJson }}]
ca = { certificate = "/run/gossamer/ca/tls.crt", key = "/run/gossamer/ca/tls.key" }
{{- with include "gossamer.publicUrl" . }}
public_url = {{ toJson . }}
{{- end }}
{{- with $core.trustedProxies }}
trusted_proxies = {{ include "gossamer.toml" . }}
{{- end }}
{{- with $core.metricsPort }}
metrics_listen = "0.0.0.0:{{ int . }}"
{{- end }}
{{- with trim $moreKeys }}
{{ . }}
{{- end }}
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
options.{{ toJson $key }} = {{ include "gossamer.text" $value }}
{{- end }}
{{- end }}{{ end }}
{{- $access := merge (dict "admin_token_file" "/run/gossamer/admin/token") ($core.access | default dict) }}
{{- range include "gossamer.removedFromAccess" . | splitList " " }}{{ $_ := unset $access . }}{{ end }}
{{- if not (hasKey $access "first_password_file") }}{{ $_ := set $access "first_password_file" "/run/gossamer/admin/password" }}{{ end }}

[access]
{{- include "gossamer.tomlPairs" (omit $access "issuers") }}
{{- /* As tables, so that core.config can add more. */}}
{{- range $access.issuers }}

[[access.issuers]]
{{- include "gossamer.tomlPairs" . }}
{{- end }}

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

{{ trimPrefix $moreKeys $more }}
{{- end }}
