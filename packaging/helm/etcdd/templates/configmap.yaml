# A container reads these at each of its starts, and a change restarts no pod.
apiVersion: v1
kind: ConfigMap
{{ include "etcdd.metadata" (dict "root" . "suffix" "-cluster") }}
data:
  ETCD_INITIAL_CLUSTER: {{ include "etcdd.members" . | quote }}
  ETCD_BACKUP_RESTORE_IF_EMPTY: {{ quote .Values.backup.restoreIfEmpty }}
  {{- $choice := .Values.backup.restoreTimeline | default "" }}
  {{- with .Values.backup.restoreTime }}{{ $choice = print $choice "@" . }}{{ end }}
  {{- with $choice }}
  ETCD_BACKUP_RESTORE_TIMELINE: {{ quote . }}
  {{- end }}
