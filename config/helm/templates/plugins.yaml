{{- range $plugin, $its := merge (dict) .Values.plugins .Values.sidecars }}
{{- $isSidecar := hasKey $.Values.sidecars $plugin }}
{{- $name := printf "%s-plugin-%s" $.Release.Name $plugin }}
{{- $labels := include "gossamer.labels" (list $ (printf "plugin-%s" $plugin)) }}
{{- $needsVarTmp := not (include "gossamer.mountsVarTmp" $its) }}
{{- $port := dig "port" 8080 $its | int }}
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: {{ $name }}, labels: {{ $labels }}, annotations: {{ include "gossamer.texts" $its.serviceAccountAnnotations }} }
{{- if $isSidecar }}
---
apiVersion: v1
kind: ConfigMap
metadata: { name: {{ $name }}, labels: {{ $labels }} }
data:
  {{- $mesh := deepCopy $its.mesh }}
  {{- with $its.policy }}
  {{- $_ := set $mesh "policy" "policy.rego" }}
  policy.rego: {{ toJson . }}
  {{- end }}
  # The sidecar does not start the program, so it runs no command.
  plugin.json: {{ dict "name" $plugin "command" (list "true") "mesh" $mesh | toJson | toJson }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: {{ $name }}, labels: {{ $labels }} }
spec:
  replicas: {{ dig "replicas" 2 $its }}
  strategy: { rollingUpdate: { maxUnavailable: 0 } }
  selector: { matchLabels: {{ $labels }} }
  template:
    metadata:
      labels: {{ $labels }}
      annotations: {{ merge (dict "checksum/config" (omit $its "replicas" | toJson | sha256sum)) ($its.podAnnotations | default dict) | include "gossamer.texts" }}
    spec:
      {{- include "gossamer.pod" $ | nindent 6 }}
      {{- include "gossamer.placement" (list $ $its) | indent 6 | trimAll " " }}
      serviceAccountName: {{ $name }}
      topologySpreadConstraints:
        - { maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: { matchLabels: {{ $labels }} } }
      {{- if $isSidecar }}
      # Kubernetes stops such a container only after the others have ended: the program answers while Gossamer drains.
      initContainers:
        - name: program
          restartPolicy: Always
          image: {{ quote $its.image }}
          {{- with $its.command }}
          command: [{{ range $place, $word := . }}{{ if $place }}, {{ end }}{{ include "gossamer.text" $word }}{{ end }}]
          {{- end }}
          env:
            - { name: PORT, value: {{ quote $port }} }
            - { name: GOSSAMER_TASK_DIR, value: /var/lib/program }
            - { name: GOSSAMER_REGISTRY_FILE, value: /run/gossamer/shared/registry }
            {{- include "gossamer.items" $its.env | indent 12 | trimAll " " }}
          {{- with $its.envFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          resources: {{ dig "resources" (dict) $its | toJson }}
          {{ include "gossamer.container" $ }}
          volumeMounts:
            - { name: program, mountPath: /var/lib/program }
            - { name: shared, mountPath: /run/gossamer/shared, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            {{- include "gossamer.items" $its.volumeMounts | indent 12 | trimAll " " }}
      {{- end }}
      containers:
        - name: gossamer
          image: {{ quote $.Values.image }}
          {{- if $isSidecar }}
          args: [sidecar, --manifest, /run/gossamer/manifest/plugin.json, --address, "127.0.0.1:{{ $port }}"]
          {{- else }}
          args: [plugin, run, {{ $plugin }}]
          {{- with $its.envFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          resources: {{ dig "resources" (dict) $its | toJson }}
          {{- end }}
          env:
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: GOSSAMER_CORES, value: {{ include "gossamer.cores" $ | quote }} }
            - { name: GOSSAMER_WORKLOAD_TOKEN_FILE, value: /run/gossamer/join/token }
            - { name: GOSSAMER_MESH_CA_FILE, value: /run/gossamer/join/tls.crt }
            - { name: GOSSAMER_DATA, value: /var/lib/gossamer/data }
            - { name: GOSSAMER_LISTEN, value: "0.0.0.0:5001" }
            - { name: GOSSAMER_BIND, value: "0.0.0.0:5002" }
            - { name: GOSSAMER_HEALTH, value: "[$(POD_IP)]:5003" }
            {{- if $isSidecar }}
            - { name: GOSSAMER_REGISTRY_FILE, value: /run/gossamer/shared/registry }
            {{- else }}
            {{- include "gossamer.items" $its.env | indent 12 | trimAll " " }}
            {{- end }}
          ports:
            - { name: requests, containerPort: 5001 }
            - { name: gossip, containerPort: 5002, protocol: UDP }
            - { name: health, containerPort: 5003 }
          livenessProbe: { httpGet: { path: /livez, port: health }, timeoutSeconds: 5 }
          readinessProbe: { httpGet: { path: /readyz, port: health }, periodSeconds: 2, timeoutSeconds: 5 }
          {{ include "gossamer.container" $ }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/gossamer }
            - { name: join, mountPath: /run/gossamer/join, readOnly: true }
            {{- if $isSidecar }}
            - { name: manifest, mountPath: /run/gossamer/manifest, readOnly: true }
            - { name: shared, mountPath: /run/gossamer/shared }
            {{- else }}
            - { name: tmp, mountPath: /tmp }
            {{- include "gossamer.items" $its.volumeMounts | indent 12 | trimAll " " }}
            {{- end }}
            {{- if $needsVarTmp }}
            - { name: var-tmp, mountPath: /var/tmp }
            {{- end }}
      volumes:
        {{- include "gossamer.items" $its.volumes | indent 8 | trimAll " " }}
        {{- if $needsVarTmp }}
        - { name: var-tmp, emptyDir: {} }
        {{- end }}
        - { name: data, emptyDir: {} }
        - { name: tmp, emptyDir: {} }
        - name: join
          projected:
            sources:
              - serviceAccountToken: { path: token, audience: {{ include "gossamer.audience" $ | quote }}, expirationSeconds: 600 }
              # The certificate of the root, without its key.
              - secret: { name: {{ include "gossamer.caSecret" $ | quote }}, items: [{ key: tls.crt, path: tls.crt }] }
        {{- if $isSidecar }}
        - { name: manifest, configMap: { name: {{ $name }} } }
        - { name: shared, emptyDir: { medium: Memory } }
        - { name: program, emptyDir: {} }
        {{- end }}
{{- end }}
