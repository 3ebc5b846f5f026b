{{- $name := include "etcdd.fullname" . }}
{{- $manager := .Values.certManager }}
{{- range $port := list "client" "peer" }}
{{- $tls := include "etcdd.tls" (list $ $port) | fromYaml }}
{{- if $tls.issued }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
{{ include "etcdd.metadata" (dict "root" $ "suffix" (print "-" $port)) }}
spec:
  secretName: {{ $tls.secret }}
  {{- include "etcdd.fields" (list $ $manager "issuerRef" "duration" "renewBefore") | indent 2 }}
  commonName: {{ $name }}-{{ $port }}
  usages: [digital signature, key encipherment, server auth, client auth]
  dnsNames:
    # A wildcard, so that a resize needs no new certificate.
    - "*.{{ include "etcdd.domain" $ }}"
    {{- if eq $port "client" }}
    - {{ include "etcdd.domain" $ }}
    - {{ $name }}
    - {{ $name }}.{{ $.Release.Namespace }}
    - {{ $name }}.{{ $.Release.Namespace }}.svc
    - {{ $name }}.{{ $.Release.Namespace }}.svc.{{ $.Values.clusterDomain }}
    - localhost
    {{- include "etcdd.render" (list $ $manager.extraDnsNames) | nindent 4 }}
  ipAddresses: [127.0.0.1]
  {{- end }}
{{- end }}
{{- end }}
