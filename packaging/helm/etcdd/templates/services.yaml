{{- $service := .Values.service }}
{{- $headless := dict "root" . "suffix" "-headless" "annotations" $service.headless.annotations -}}
apiVersion: v1
kind: Service
{{ include "etcdd.metadata" $headless }}
spec:
  type: ClusterIP
  clusterIP: None
  # Members must find each other to become ready.
  publishNotReadyAddresses: true
  selector: {{- include "etcdd.selector" . | nindent 4 }}
  ports:
    {{- range $name, $port := .Values.containerPorts }}
    - {name: {{ $name }}, port: {{ int $port }}, targetPort: {{ $name }}}
    {{- end }}
{{- if $service.enabled }}
---
apiVersion: v1
kind: Service
{{ include "etcdd.metadata" (dict "root" . "annotations" $service.annotations) }}
spec:
  {{- $copied := list "type" "clusterIP" "externalIPs" "sessionAffinity" "sessionAffinityConfig" }}
  {{- if ne $service.type "ClusterIP" }}
  {{- $copied = append $copied "externalTrafficPolicy" }}
  {{- end }}
  {{- if eq $service.type "LoadBalancer" }}
  {{- $copied = concat $copied (list "loadBalancerIP" "loadBalancerClass") }}
  {{- $copied = append $copied "loadBalancerSourceRanges" }}
  {{- end }}
  {{- include "etcdd.fields" (concat (list . $service) $copied) | indent 2 }}
  selector: {{- include "etcdd.selector" . | nindent 4 }}
  ports:
    - name: {{ $service.clientPortNameOverride | default "client" }}
      port: {{ include "etcdd.servicePort" . }}
      targetPort: client
      {{- $nodePort := $service.nodePorts.client | default $service.nodePorts.clientPort }}
      {{- if and $nodePort (ne $service.type "ClusterIP") }}
      nodePort: {{ int $nodePort }}
      {{- end }}
    {{- include "etcdd.render" (list . $service.extraPorts) | nindent 4 }}
{{- end }}
