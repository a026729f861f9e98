{{- /* After `helm upgrade --reuse-values`, the values of a newer chart are missing. */}}
{{- $job := .Values.applyJob | default dict }}
{{- $file := dict }}
{{- range $kind, $entries := .Values.apply }}{{ if $entries }}{{ $_ := set $file $kind $entries }}{{ end }}{{ end }}
{{- if omit $file "stamp" }}
{{- include "gossamer.checkNoSecrets" $file }}
{{- $core := .Values.core }}
{{- $name := printf "%s-apply" .Release.Name }}
{{- $labels := include "gossamer.labels" (list . "apply") }}
{{- $service := printf "%s://%s.%s.svc:%d" (ternary "http" "https" (empty $core.tlsSecret)) .Release.Name .Release.Namespace (int $core.service.port) }}
{{- $hasOwnTrust := false }}
{{- range $job.env }}{{ if eq .name "SSL_CERT_FILE" }}{{ $hasOwnTrust = true }}{{ end }}{{ end }}
{{- $trustsCores := and $core.tlsSecret (not $hasOwnTrust) }}
# Not a ConfigMap, since the file may have hashes of passwords, and secret URLs.
apiVersion: v1
kind: Secret
metadata: { name: {{ $name }}, labels: {{ $labels }} }
data:
  resources.json: {{ toJson $file | b64enc | quote }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
  annotations: { helm.sh/hook: "post-install,post-upgrade", helm.sh/hook-delete-policy: before-hook-creation }
spec:
  # Until all pods are replaced, a core may answer that lacks a new issuer or plugin.
  backoffLimit: 4
  # Longer than a core may take to migrate its catalog.
  activeDeadlineSeconds: 4200
  # Its log says what was changed, or why not.
  ttlSecondsAfterFinished: 86400
  template:
    # With the sidecar of a service mesh, the Job would never end.
    metadata:
      labels: {{ $labels }}
      annotations: {{ mergeOverwrite (dict "sidecar.istio.io/inject" "false" "linkerd.io/inject" "disabled") ($job.podAnnotations | default dict) | include "gossamer.texts" }}
    spec:
      {{- include "gossamer.pod" . | nindent 6 }}
      {{- include "gossamer.placement" (list . $job) | indent 6 | trimAll " " }}
      restartPolicy: Never
      containers:
        - name: gossamer
          image: {{ quote .Values.image }}
          # Without --wait, Helm starts this before a core is ready. `apply` then exits with 5.
          command:
            - sh
            - -c
            - 'trap "exit 143" TERM; until gossamer "$@"; do code=$?; [ $code = 5 ] || exit $code; sleep 2; done'
            - sh
          args: {{ concat (list "apply" "-f" "/run/gossamer/apply/resources.json") ($job.flags | default list) | toJson }}
          env:
            - { name: GOSSAMER_ADDRESS, value: {{ $job.address | default $service | quote }} }
            - { name: GOSSAMER_TOKEN_FILE, value: /run/gossamer/admin/token }
            {{- if $trustsCores }}
            - { name: SSL_CERT_FILE, value: /run/gossamer/tls/tls.crt }
            {{- end }}
            {{- include "gossamer.items" $job.env | indent 12 | trimAll " " }}
          {{- with $job.envFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          resources: {{ dig "resources" $core.resources $job | toJson }}
          {{ include "gossamer.container" . }}
          volumeMounts:
            - { name: apply, mountPath: /run/gossamer/apply, readOnly: true }
            - { name: admin, mountPath: /run/gossamer/admin, readOnly: true }
            {{- if $trustsCores }}
            - { name: tls, mountPath: /run/gossamer/tls, readOnly: true }
            {{- end }}
            {{- include "gossamer.items" $job.volumeMounts | indent 12 | trimAll " " }}
      volumes:
        - { name: apply, secret: { secretName: {{ $name }}, defaultMode: 288 } }
        - { name: admin, secret: { secretName: {{ include "gossamer.adminSecret" . | quote }}, defaultMode: 288, items: [{ key: token, path: token }] } }
        {{- if $trustsCores }}
        # The certificate, without its key.
        - { name: tls, secret: { secretName: {{ quote $core.tlsSecret }}, items: [{ key: tls.crt, path: tls.crt }] } }
        {{- end }}
        {{- include "gossamer.items" $job.volumes | indent 8 | trimAll " " }}
{{- end }}
