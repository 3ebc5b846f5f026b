{{- $ports := .Values.containerPorts }}
{{- $members := dict "matchLabels" (include "etcdd.selector" . | fromYaml) | toJson }}
{{- with .Values.networkPolicy }}
{{- if .enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "etcdd.metadata" (dict "root" $) }}
spec:
  podSelector: {{ $members }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: {{ int $ports.peer }}}, {port: {{ int $ports.client }}}]
      from: [{podSelector: {{ $members }}}]
    - ports: [{port: {{ int $ports.client }}}]
      {{- if not .allowExternal }}
      from:
        - podSelector:
            matchLabels: { {{- include "etcdd.fullname" $ }}-client: "true"}
        {{- if .ingressNSMatchLabels }}
        - namespaceSelector: {matchLabels: {{ toJson .ingressNSMatchLabels }}}
          podSelector: {matchLabels: {{ toJson .ingressNSPodMatchLabels }}}
        {{- end }}
      {{- end }}
    {{- $metrics := $.Values.metrics }}
    {{- if or $metrics.enabled $metrics.serviceMonitor.enabled $metrics.podMonitor.enabled }}
    - ports: [{port: {{ int $ports.metrics }}}]
    {{- end }}
    {{- include "etcdd.render" (list $ .extraIngress) | nindent 4 }}
  egress:
    {{- if .allowExternalEgress }}
    - {}
    {{- else }}
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    - to: [{podSelector: {{ $members }}}]
    {{- include "etcdd.render" (list $ .extraEgress) | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
