{{- /*
(list $ SUFFIX KEY GIVEN RANDOM ADVICE): a Secret that the operator may edit. It outlasts
`helm uninstall`, as the volumes do. A rollback would undo the edit if a revision listed the Secret,
so a hook creates it once. A Secret of another chart is listed until it has the policy `keep`:
otherwise Helm would delete it.
*/}}
{{- define "etcdd.lastingSecret" }}
{{- $root := first . }}
{{- $name := print (include "etcdd.fullname" $root) (index . 1) }}
{{- $key := index . 2 }}
{{- $live := lookup "v1" "Secret" $root.Release.Namespace $name }}
{{- $stored := dig "data" $key "" $live }}
{{- $policy := dig "metadata" "annotations" "helm.sh/resource-policy" "" $live }}
{{- if not (and $stored (eq $policy "keep")) }}
{{- $known := index . 3 | default "" | b64enc | default $stored }}
{{- $annotations := dict "helm.sh/resource-policy" "keep" }}
{{- if and (not $live) (include "etcdd.once" (list $root "etcdd.canLookUp")) }}
{{- $_ := set $annotations "helm.sh/hook" "pre-install,pre-upgrade" }}
{{- end }}
---
apiVersion: v1
kind: Secret
{{ include "etcdd.metadata" (dict "root" $root "name" $name "annotations" $annotations) }}
type: Opaque
data:
  {{- if not $known }}
  # Random. With `helm template` set {{ last . }}, or each run changes it.
  {{- end }}
  {{ $key }}: {{ $known | default (index . 4 | b64enc) | quote }}
{{- end }}
{{- end }}

{{- $auth := .Values.auth }}
{{- if and (include "etcdd.hasPassword" .) (not $auth.rbac.existingSecret) }}
{{- include "etcdd.lastingSecret" (list . "" "etcd-root-password" $auth.rbac.rootPassword
    (randAlphaNum 32) "auth.rbac.existingSecret") }}
{{- end }}

{{- if and (include "etcdd.peerSecret" .) (not ($auth.peerSecret).existingSecret) }}
{{- /* It ends with a newline, so that a second secret can be appended. */}}
{{- include "etcdd.lastingSecret" (list . "-peer-secret" "peer-secret" ""
    (randAlphaNum 48 | println) "auth.peerSecret.existingSecret") }}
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
