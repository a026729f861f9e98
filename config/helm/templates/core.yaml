{{- include "gossamer.checkNumbers" (list "" (omit .Values "global")) }}
{{- include "gossamer.checkRemoved" . }}
{{- $core := .Values.core }}
{{- $name := printf "%s-core" .Release.Name }}
{{- $labels := include "gossamer.labels" (list . "core") }}
{{- $isShared := and $core.postgres.url $core.objects.url }}
{{- if and (gt (int $core.replicas) 1) (not $isShared) }}
{{- fail "several cores need core.postgres.url and core.objects.url" }}
{{- end }}
{{- $scheme := ternary "HTTP" "HTTPS" (empty $core.tlsSecret) }}
apiVersion: v1
kind: ServiceAccount
metadata: { name: {{ $name }}, labels: {{ $labels }}, annotations: {{ include "gossamer.texts" $core.serviceAccountAnnotations }} }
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
      annotations: {{ merge (dict "checksum/config" (include "gossamer.coreConfig" . | sha256sum)) ($core.podAnnotations | default dict) | include "gossamer.texts" }}
    spec:
      {{- include "gossamer.pod" . | nindent 6 }}
      {{- include "gossamer.placement" (list . $core) | indent 6 | trimAll " " }}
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
            {{- include "gossamer.items" $core.env | indent 12 | trimAll " " }}
          {{- with $core.envFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          ports:
            - { name: clients, containerPort: 5000 }
            - { name: plugins, containerPort: 5001 }
            - { name: gossip, containerPort: 5002, protocol: UDP }
            {{- with $core.metricsPort }}
            - { name: metrics, containerPort: {{ int . }} }
            {{- end }}
          # A new version may take long to migrate a large catalog.
          startupProbe: { httpGet: { path: /livez, port: clients, scheme: {{ $scheme }} }, periodSeconds: 2, failureThreshold: 1800 }
          livenessProbe: { httpGet: { path: /livez, port: clients, scheme: {{ $scheme }} }, timeoutSeconds: 5 }
          readinessProbe: { httpGet: { path: "/readyz?reads", port: clients, scheme: {{ $scheme }} }, periodSeconds: 2, timeoutSeconds: 5 }
          # Until the service no longer sends clients here.
          lifecycle: { preStop: { sleep: { seconds: 5 } } }
          resources: {{ toJson $core.resources }}
          {{ include "gossamer.container" . }}
          volumeMounts:
            {{- include "gossamer.coreMounts" . | nindent 12 }}
      volumes:
        {{- include "gossamer.coreVolumes" . | nindent 8 }}
  {{- if $isShared }}
        - { name: data, emptyDir: {} }
  {{- else }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: {{ include "gossamer.text" $core.storage.size }} } }
        {{- with $core.storage.className }}
        storageClassName: {{ include "gossamer.text" . }}
        {{- end }}
  {{- end }}
