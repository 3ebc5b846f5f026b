{{- /*
(list $ SUFFIX KEY GIVEN RANDOM): a Secret that the operator may edit. It outlasts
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
  {{ $key }}: {{ $known | default (index . 4 | b64enc) | quote }}
{{- end }}
{{- end }}

{{- $auth := .Values.auth }}
{{- /* The values that would name the secrets which the chart makes up itself. */}}
{{- $unnamed := list }}
{{- if and (include "etcdd.hasPassword" .) (not $auth.rbac.existingSecret) }}
{{- if not $auth.rbac.rootPassword }}
{{- $unnamed = append $unnamed "auth.rbac.existingSecret" }}
{{- end }}
{{- include "etcdd.lastingSecret" (list . "" "etcd-root-password" $auth.rbac.rootPassword
    (randAlphaNum 32)) }}
{{- end }}

{{- if and (include "etcdd.peerSecret" .) (not ($auth.peerSecret).existingSecret) }}
{{- $unnamed = append $unnamed "auth.peerSecret.existingSecret" }}
{{- /* It ends with a newline, so that a second secret can be appended. */}}
{{- include "etcdd.lastingSecret" (list . "-peer-secret" "peer-secret" ""
    (randAlphaNum 48 | println)) }}
{{- end }}

{{- if and (include "etcdd.tokenSecret" .) (not $auth.token.privateKey.existingSecret) }}
{{- $unnamed = append $unnamed "auth.token.privateKey.existingSecret" }}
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
  {{- $kind := ternary "ecdsa" "rsa" (eq $auth.token.signMethod "ES256") }}
  {{ $file }}: {{ genPrivateKey $kind | b64enc | quote }}
  {{- end }}
{{- end }}

{{- if and (include "etcdd.joinSecret" .) (not $auth.join.existingSecret) }}
{{- $unnamed = append $unnamed "auth.join.existingSecret" }}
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
  {{ $key }}: {{ randAlphaNum 48 | b64enc | quote }}
  {{- end }}
{{- end }}

{{- if and $unnamed (not (include "etcdd.once" (list . "etcdd.canLookUp"))) }}
{{- fail (print "`helm template` and Argo CD cannot read the release's Secrets, so each run would "
    "replace them and break the cluster. Create the Secrets, and name them in "
    (join ", " $unnamed) ". "
    (ternary "For a new release, name auth.peerSecret.existingSecret in place of the join secret. "
      "" (has "auth.join.existingSecret" $unnamed))
    "To preview `helm install` or `helm upgrade`, use --dry-run=server.") }}
{{- end }}
