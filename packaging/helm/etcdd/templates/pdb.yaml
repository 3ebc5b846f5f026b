{{- with .Values.pdb }}
{{- if .create -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "etcdd.metadata" (dict "root" $) }}
spec:
  {{- if .minAvailable }}
  minAvailable: {{ .minAvailable }}
  {{- else if eq (toString .maxUnavailable) "0" }}
  maxUnavailable: 0
  {{- else }}
  maxUnavailable: {{ .maxUnavailable | default 1 }}
  {{- end }}
  selector:
    matchLabels: {{- include "etcdd.selector" $ | nindent 6 }}
{{- end }}
{{- end }}
