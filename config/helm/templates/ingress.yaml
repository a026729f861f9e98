{{- $ingress := .Values.ingress | default dict }}
{{- if $ingress.host }}
{{- if and (contains "*" $ingress.host) (not .Values.core.publicUrl) }}
{{- fail "an ingress.host with * needs core.publicUrl" }}
{{- end }}
{{- /* A layer may have many gigabytes, and a stream of events may be silent for long. */}}
{{- $nginx := dict "proxy-body-size" "0" "proxy-request-buffering" "off" "proxy-buffering" "off" "proxy-http-version" "1.1" "proxy-read-timeout" "3600" "proxy-send-timeout" "3600" }}
{{- if .Values.core.tlsSecret }}{{ $_ := set $nginx "backend-protocol" "HTTPS" }}{{ end }}
{{- $annotations := dict }}
{{- range $key, $value := $nginx }}{{ $_ := set $annotations (print "nginx.ingress.kubernetes.io/" $key) $value }}{{ end }}
{{- range $key, $value := $ingress.annotations }}{{ $_ := set $annotations $key $value }}{{ end }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "gossamer.labels" (list . "core") }}
  annotations: {{ include "gossamer.texts" $annotations }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with $ingress.tlsSecret }}
  tls: [{ hosts: [{{ quote $ingress.host }}], secretName: {{ quote . }} }]
  {{- end }}
  rules:
    - host: {{ quote $ingress.host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend: { service: { name: {{ .Release.Name }}, port: { number: {{ int .Values.core.service.port }} } } }
{{- else if or $ingress.className $ingress.tlsSecret $ingress.annotations }}
{{- fail "there is no Ingress without ingress.host" }}
{{- end }}
