{{- with .Values.serviceAccount }}
{{- if .create }}
{{- $name := include "etcdd.serviceAccount" $ -}}
apiVersion: v1
kind: ServiceAccount
{{ include "etcdd.metadata" (merge (dict "root" $ "name" $name) (pick . "labels" "annotations")) }}
automountServiceAccountToken: {{ .automountServiceAccountToken }}
{{- end }}
{{- end }}
