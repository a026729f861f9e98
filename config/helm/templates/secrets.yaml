{{- /* Both outlive the release, as the core's volume does: its registry belongs to this root. */ -}}
{{- if not .Values.caSecret }}
{{- $name := include "gossamer.caSecret" . }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace $name).data }}
{{- if not $data }}
{{- $ca := genCA (printf "gossamer %s" (include "gossamer.text" .Values.mesh | trimAll "\"")) 3650 }}
{{- $data = dict "tls.crt" (b64enc $ca.Cert) "tls.key" (b64enc $ca.Key) }}
{{- end }}
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $name }}
  labels: {{ include "gossamer.labels" (list . "core") }}
  annotations: { helm.sh/resource-policy: keep }
data: {{ toJson $data }}
{{- end }}
{{- if not .Values.adminSecret }}
{{- $name := include "gossamer.adminSecret" . }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{ include "gossamer.labels" (list . "core") }}
  annotations: { helm.sh/resource-policy: keep }
data: {{ (lookup "v1" "Secret" .Release.Namespace $name).data | default (dict "token" (randAlphaNum 48 | b64enc)) | toJson }}
{{- end }}
