{{- $metrics := .Values.metrics }}
{{- $job := include "etcdd.job" . }}
{{- range $kind, $field := dict "serviceMonitor" "endpoints" "podMonitor" "podMetricsEndpoints" }}
{{- with get $metrics $kind }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: {{ title $kind }}
{{ include "etcdd.metadata" (dict "root" $ "namespace" .namespace "labels" .additionalLabels) }}
spec:
  namespaceSelector:
    matchNames: [{{ quote $.Release.Namespace }}]
  selector:
    {{- $labels := include "etcdd.selector" $ }}
    {{- if eq $kind "serviceMonitor" }}
    {{- $all := include "etcdd.merge" (list $ $.Values.commonLabels (include "etcdd.labels" $)) }}
    {{- $labels = omit (fromYaml $all) "app.kubernetes.io/managed-by" | toYaml }}
    {{- end }}
    matchLabels: {{- $labels | nindent 6 }}
  {{ $field }}:
    - port: metrics
      {{- include "etcdd.fields" (list $ . "interval" "scrapeTimeout") | indent 6 }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ $job }}}
        {{- with .relabelings }}{{ toYaml . | nindent 8 }}{{ end }}
{{- end }}
{{- end }}
{{- end }}

{{- with $metrics.prometheusRule }}
{{- if .enabled }}
{{- $alerts := $.Files.Get "files/alerts.yaml" | required "files/alerts.yaml is missing" }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "etcdd.metadata" (dict "root" $ "namespace" .namespace "labels" .additionalLabels) }}
spec:
  groups:
    {{- $own := replace `job=~".*etcd.*"` (printf "job=%q" $job) $alerts | fromYaml }}
    {{- toYaml $own.groups | nindent 4 }}
    {{- with .rules }}
    - name: {{ include "etcdd.fullname" $ }}-extra
      rules: {{- include "etcdd.render" (list $ .) | nindent 8 }}
    {{- end }}
{{- end }}
{{- end }}

{{- with $metrics.dashboard }}
{{- if .enabled }}
{{- $own := dict "root" $ "suffix" "-dashboard" "namespace" .namespace "labels" .labels }}
---
apiVersion: v1
kind: ConfigMap
{{ include "etcdd.metadata" $own }}
data:
  etcdd.json: {{ $.Files.Get "files/grafana-dashboard.json" | toJson }}
{{- end }}
{{- end }}
