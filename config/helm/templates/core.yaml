{{- $core := .Values.core }}
{{- $name := printf "%s-core" .Release.Name }}
{{- $labels := include "gossamer.labels" (list . "core") }}
{{- $isShared := and $core.postgres.url $core.objects.url }}
{{- if and (gt (int $core.replicas) 1) (not $isShared) }}
{{- fail "several cores need core.postgres.url and core.objects.url" }}
{{- end }}
{{- $secrets := dict "ca" (include "gossamer.caSecret" .) "admin" (include "gossamer.adminSecret" .) "tls" $core.tlsSecret "accounts" $core.accountsSecret "postgres" $core.postgres.secret "postgres-ca" $core.postgres.caSecret "objects" $core.objects.secret }}
{{- $scheme := ternary "HTTP" "HTTPS" (empty $core.tlsSecret) }}
apiVersion: v1
kind: ServiceAccount
metadata: { name: {{ $name }}, labels: {{ $labels }}, annotations: {{ toJson $core.serviceAccountAnnotations }} }
---
apiVersion: v1
kind: ConfigMap
metadata: { name: {{ $name }}, labels: {{ $labels }} }
data:
  core.toml: |
    {{- include "gossamer.coreConfig" . | nindent 4 }}
---
# For clients.
apiVersion: v1
kind: Service
metadata: { name: {{ .Release.Name }}, labels: {{ $labels }} }
spec:
  type: {{ $core.service.type }}
  selector: {{ $labels }}
  ports: [{ name: {{ lower $scheme }}, port: {{ $core.service.port }}, targetPort: clients }]
---
# For nodes: its name stands for the cores' own addresses, also before they are ready.
apiVersion: v1
kind: Service
metadata: { name: {{ .Release.Name }}-mesh, labels: {{ $labels }} }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ $labels }}
  ports: [{ name: plugins, port: 5001 }, { name: gossip, port: 5002, protocol: UDP }]
{{- if gt (int $core.replicas) 1 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: {{ $name }}, labels: {{ $labels }} }
spec: { maxUnavailable: 1, selector: { matchLabels: {{ $labels }} } }
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: {{ $name }}, labels: {{ $labels }} }
spec:
  serviceName: {{ .Release.Name }}-mesh
  replicas: {{ $core.replicas }}
  podManagementPolicy: Parallel
  selector: { matchLabels: {{ $labels }} }
  template:
    metadata:
      labels: {{ $labels }}
      annotations: { checksum/config: {{ include "gossamer.coreConfig" . | sha256sum | quote }} }
    spec:
      {{- include "gossamer.pod" . | nindent 6 }}
      serviceAccountName: {{ $name }}
      topologySpreadConstraints:
        - { maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: { matchLabels: {{ $labels }} } }
      containers:
        - name: gossamer
          image: {{ quote .Values.image }}
          args: [core, --config, /run/gossamer/config/core.toml]
          env:
            # For `kubectl exec … -- gossamer doctor`.
            - { name: GOSSAMER_TOKEN_FILE, value: /run/gossamer/admin/token }
          ports:
            - { name: clients, containerPort: 5000 }
            - { name: plugins, containerPort: 5001 }
            - { name: gossip, containerPort: 5002, protocol: UDP }
          # A new version may take long to migrate a large catalog.
          startupProbe: { httpGet: { path: /livez, port: clients, scheme: {{ $scheme }} }, periodSeconds: 2, failureThreshold: 1800 }
          livenessProbe: { httpGet: { path: /livez, port: clients, scheme: {{ $scheme }} }, timeoutSeconds: 5 }
          readinessProbe: { httpGet: { path: /readyz, port: clients, scheme: {{ $scheme }} }, periodSeconds: 2, timeoutSeconds: 5 }
          # Until the service no longer sends clients here.
          lifecycle: { preStop: { sleep: { seconds: 5 } } }
          resources: {{ toJson $core.resources }}
          {{ include "gossamer.container" . }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/gossamer }
            - { name: tmp, mountPath: /tmp }
            - { name: config, mountPath: /run/gossamer/config, readOnly: true }
            - { name: kubernetes, mountPath: /run/gossamer/kubernetes, readOnly: true }
            {{- range $volume, $secret := $secrets }}{{ if $secret }}
            - { name: {{ $volume }}, mountPath: /run/gossamer/{{ $volume }}, readOnly: true }
            {{- end }}{{ end }}
      volumes:
        - { name: tmp, emptyDir: {} }
        - { name: config, configMap: { name: {{ $name }} } }
        # For the keys of the API server, which every service account may read.
        - name: kubernetes
          projected:
            sources:
              - serviceAccountToken: { path: token }
              - configMap: { name: kube-root-ca.crt }
        {{- range $volume, $secret := $secrets }}{{ if $secret }}
        - { name: {{ $volume }}, secret: { secretName: {{ quote $secret }}, defaultMode: 288 } }
        {{- end }}{{ end }}
  {{- if $isShared }}
        - { name: data, emptyDir: {} }
  {{- else }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: {{ quote $core.storage.size }} } }
        {{- with $core.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
  {{- end }}
