{{- $auth := .Values.auth }}
{{- if and (include "etcdd.hasPassword" .) (not $auth.rbac.existingSecret) }}
{{- $given := $auth.rbac.rootPassword | default "" | b64enc }}
{{- $known := $given | default (include "etcdd.liveSecret" (list . "" "etcd-root-password")) }}
{{- /* The password is in the volumes, which outlast `helm uninstall`. */}}
{{- $keep := dict "helm.sh/resource-policy" "keep" }}
---
apiVersion: v1
kind: Secret
{{ include "etcdd.metadata" (dict "root" . "annotations" $keep) }}
type: Opaque
data:
  {{- if not $known }}
  # Random. With `helm template` set auth.rbac.existingSecret, or each run changes it.
  {{- end }}
  etcd-root-password: {{ $known | default (randAlphaNum 32 | b64enc) | quote }}
{{- end }}

{{- if and (include "etcdd.tokenSecret" .) (not $auth.token.privateKey.existingSecret) }}
{{- $file := $auth.token.privateKey.filename }}
---
apiVersion: v1
kind: Secret
{{ include "etcdd.metadata" (dict "root" . "suffix" "-jwt-token") }}
type: Opaque
data:
  {{- with include "etcdd.liveSecret" (list . "-jwt-token" $file) }}
  {{ $file }}: {{ quote . }}
  {{- else }}
  # Random. With `helm template` set auth.token.privateKey.existingSecret, or each run changes it.
  {{- $kind := ternary "ecdsa" "rsa" (eq $auth.token.signMethod "ES256") }}
  {{ $file }}: {{ genPrivateKey $kind | b64enc | quote }}
  {{- end }}
{{- end }}

{{- if and (include "etcdd.joinSecret" .) (not $auth.join.existingSecret) }}
{{- $key := $auth.join.existingSecretKey }}
---
apiVersion: v1
kind: Secret
{{ include "etcdd.metadata" (dict "root" . "suffix" "-join") }}
type: Opaque
data:
  {{- with include "etcdd.liveSecret" (list . "-join" $key) }}
  {{ $key }}: {{ quote . }}
  {{- else }}
  # Random. With `helm template` set auth.join.existingSecret, or each run changes it.
  {{ $key }}: {{ randAlphaNum 48 | b64enc | quote }}
  {{- end }}
{{- end }}
