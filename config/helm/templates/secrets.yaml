{{- /* A hook creates these, since a chart that is rendered without a cluster cannot see that they exist. They belong to no
release, and so outlive it as the core's volume does: its registry belongs to this root. */ -}}
{{- $missing := dict }}
{{- if not (or .Values.caSecret (lookup "v1" "Secret" .Release.Namespace (include "gossamer.caSecret" .))) }}
{{- $_ := set $missing "ca" (include "gossamer.caSecret" .) }}
{{- end }}
{{- if not (or .Values.adminSecret (lookup "v1" "Secret" .Release.Namespace (include "gossamer.adminSecret" .))) }}
{{- $_ := set $missing "admin" (include "gossamer.adminSecret" .) }}
{{- end }}
{{- if $missing }}
{{- $name := printf "%s-secrets" .Release.Name }}
{{- $labels := include "gossamer.labels" (list . "secrets") }}
{{- $hook := "helm.sh/hook: 'pre-install,pre-upgrade', helm.sh/hook-delete-policy: 'before-hook-creation,hook-succeeded'" }}
{{- $metadata := printf "{ name: %s, labels: %s, annotations: { %s, helm.sh/hook-weight: '-1' } }" $name $labels $hook }}
apiVersion: v1
kind: ServiceAccount
metadata: {{ $metadata }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{ $metadata }}
rules:
  # Kubernetes cannot limit this verb to names.
  - { apiGroups: [""], resources: [secrets], verbs: [create] }
  - { apiGroups: [""], resources: [secrets], verbs: [patch], resourceNames: {{ values $missing | sortAlpha | toJson }} }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{ $metadata }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }} }
subjects: [{ kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }} }]
---
apiVersion: batch/v1
kind: Job
metadata: { name: {{ $name }}, labels: {{ $labels }}, annotations: { {{ $hook }} } }
spec:
  backoffLimit: 3
  # For `kubectl apply`, which knows no hooks and cannot change a Job.
  ttlSecondsAfterFinished: 300
  template:
    # With the sidecar of a service mesh, the Job would never end.
    metadata: { labels: {{ $labels }}, annotations: { sidecar.istio.io/inject: "false", linkerd.io/inject: disabled } }
    spec:
      {{- include "gossamer.pod" . | nindent 6 }}
      {{- include "gossamer.placement" (list . .Values.core) | indent 6 | trimAll " " }}
      serviceAccountName: {{ $name }}
      restartPolicy: Never
      containers:
        - name: gossamer
          image: {{ quote .Values.image }}
          args:
            - chart-secrets
            - --account=/run/gossamer/kubernetes
            - --namespace={{ .Release.Namespace }}
            - --release={{ .Release.Name }}
            - --mesh={{ include "gossamer.text" .Values.mesh | trimAll "\"" }}
            {{- range $flag, $secret := $missing }}
            - --{{ $flag }}={{ $secret }}
            {{- end }}
          resources: {{ toJson .Values.core.resources }}
          {{ include "gossamer.container" . }}
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
            - { name: kubernetes, mountPath: /run/gossamer/kubernetes, readOnly: true }
      volumes:
        # The root's key is made there.
        - { name: tmp, emptyDir: { medium: Memory } }
        - name: kubernetes
          projected:
            sources:
              - serviceAccountToken: { path: token }
              - configMap: { name: kube-root-ca.crt }
{{- end }}
