{{- range .Values.extraDeploy }}
---
{{ include "etcdd.render" (list $ .) }}
{{- end }}
