{{- $backup := .Values.backup | default dict }}
{{- $core := .Values.core }}
{{- if $backup.schedule }}
{{- if not (and $core.postgres.url $core.objects.url) }}
{{- fail "backup.schedule needs core.postgres.url and core.objects.url, because no other pod can read the volume of a core. Run `gossamer backup` in the core's pod instead" }}
{{- end }}
{{- if eq (empty $backup.claim) (empty $backup.url) }}
{{- fail "set either backup.claim or backup.url" }}
{{- end }}
{{- $labels := include "gossamer.labels" (list . "backup") }}
{{- /* A variable of the backup replaces that of the cores. */}}
{{- $own := dict }}
{{- range $backup.env }}{{ $_ := set $own .name true }}{{ end }}
{{- $env := list }}
{{- range $core.env }}{{ if not (hasKey $own .name) }}{{ $env = append $env . }}{{ end }}{{ end }}
{{- /* The values as if the cores had the mounts of the backup too. */}}
{{- $mounts := concat ($core.volumeMounts | default list) ($backup.volumeMounts | default list) }}
{{- $values := deepCopy .Values }}
{{- $_ := set $values.core "volumeMounts" $mounts }}
{{- $withMounts := dict "Release" .Release "Values" $values }}
apiVersion: batch/v1
kind: CronJob
metadata: { name: {{ .Release.Name }}-backup, labels: {{ $labels }} }
spec:
  schedule: {{ quote $backup.schedule }}
  {{- with $backup.timeZone }}
  timeZone: {{ quote . }}
  {{- end }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        metadata: { labels: {{ $labels }}, annotations: {{ include "gossamer.texts" $backup.podAnnotations }} }
        spec:
          {{- include "gossamer.pod" . | nindent 10 }}
          {{- include "gossamer.placement" (list . $backup) | indent 10 | trimAll " " }}
          # The cloud may have bound the rights to the bucket to this account.
          serviceAccountName: {{ .Release.Name }}-core
          restartPolicy: Never
          containers:
            - name: gossamer
              image: {{ quote .Values.image }}
              {{- /* Not the root of the claim, which belongs to root and may have lost+found. */}}
              args: [backup, {{ $backup.url | default "/backup/gossamer" | quote }}, --config, /run/gossamer/config/core.toml, --keep, {{ dig "keep" 7 $backup | include "gossamer.text" }}]
              {{- with concat $env ($backup.env | default list) }}
              env: {{- include "gossamer.items" . | indent 16 | trimAll " " }}
              {{- end }}
              {{- with concat ($core.envFrom | default list) ($backup.envFrom | default list) }}
              envFrom: {{ toJson . }}
              {{- end }}
              resources: {{ dig "resources" (dict) $backup | toJson }}
              {{ include "gossamer.container" . }}
              volumeMounts:
                {{- include "gossamer.coreMounts" $withMounts | nindent 16 }}
                {{- if $backup.claim }}
                - { name: backup, mountPath: /backup }
                {{- end }}
          volumes:
            {{- include "gossamer.coreVolumes" $withMounts | nindent 12 }}
            {{- include "gossamer.items" $backup.volumes | indent 12 | trimAll " " }}
            - { name: data, emptyDir: {} }
            {{- with $backup.claim }}
            - { name: backup, persistentVolumeClaim: { claimName: {{ quote . }} } }
            {{- end }}
{{- else if omit $backup "keep" | values | compact }}
{{- fail "no backup is made without backup.schedule" }}
{{- end }}
