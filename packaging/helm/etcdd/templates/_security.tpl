{{/* Where passwords, keys and certificates come from. A condition is "true" or empty. */}}

{{- define "etcdd.authenticates" -}}
{{- $rbac := .Values.auth.rbac }}
{{- $unset := not (or (kindIs "bool" $rbac.create) (kindIs "bool" $rbac.enabled)) }}
{{- if or $rbac.create $rbac.enabled $unset }}true{{ end }}
{{- end }}

{{/* No value turns authentication off in a cluster that has it, so the password stays in use. */}}
{{- define "etcdd.hasPassword" -}}
{{- $live := include "etcdd.liveSecret" (list . "" "etcd-root-password") }}
{{- if or (include "etcdd.authenticates" .) $live }}true{{ end }}
{{- end }}

{{- define "etcdd.passwordRef" -}}
{{- $rbac := .Values.auth.rbac }}
{{- $existing := include "etcdd.render" (list . $rbac.existingSecret) -}}
name: {{ $existing | default (include "etcdd.fullname" .) | quote }}
key: {{ and $existing $rbac.existingSecretPasswordKey | default "etcd-root-password" | quote }}
{{- end }}

{{/* The name of the Secret with the key that signs tokens, if there is one. */}}
{{- define "etcdd.tokenSecret" -}}
{{- $token := .Values.auth.token }}
{{- if and $token.enabled (eq $token.type "jwt") }}
{{- $own := print (include "etcdd.fullname" .) "-jwt-token" }}
{{- include "etcdd.render" (list . $token.privateKey.existingSecret) | default $own }}
{{- end }}
{{- end }}

{{/* The name of the Secret with the join secret, if there is one. */}}
{{- define "etcdd.joinSecret" -}}
{{- $join := .Values.auth.join }}
{{- $peer := .Values.auth.peer }}
{{- $needed := or (include "etcdd.hasPassword" .) $peer.secureTransport }}
{{- $live := include "etcdd.liveSecret" (list . "-join" $join.existingSecretKey) }}
{{- if $join.existingSecret }}
{{- include "etcdd.render" (list . $join.existingSecret) }}
{{- else if or $live (and $needed (not $peer.enableAuthentication)) }}
{{- include "etcdd.fullname" . }}-join
{{- end }}
{{- end }}

{{/* (list $ PORT): the Secret and the files of a port's certificate, if it comes from a Secret. */}}
{{- define "etcdd.tls" -}}
{{- $root := first . }}
{{- $port := get $root.Values.auth (last .) }}
{{- $folder := print "/opt/bitnami/etcd/certs/" (last .) }}
{{- if and $port.secureTransport (not $port.useAutoTLS) }}
folder: {{ $folder }}
ca: {{ $folder }}/{{ $port.caFilename | default "ca.crt" }}
demandsCertificate: {{ or $port.enableAuthentication (not (empty $port.caFilename)) }}
{{- if $port.existingSecret }}
secret: {{ include "etcdd.render" (list $root $port.existingSecret) | quote }}
cert: {{ $folder }}/{{ $port.certFilename }}
key: {{ $folder }}/{{ $port.certKeyFilename }}
{{- else }}
issued: true
secret: {{ include "etcdd.fullname" $root }}-{{ last . }}-tls
cert: {{ $folder }}/tls.crt
key: {{ $folder }}/tls.key
{{- end }}
{{- end }}
{{- end }}

{{/* (list $ CONTEXT). OpenShift chooses users and groups itself. */}}
{{- define "etcdd.securityContext" -}}
{{- $root := first . }}
{{- $context := omit (last .) "enabled" }}
{{- $global := $root.Values.global | default dict }}
{{- $adapt := dig "compatibility" "openshift" "adaptSecurityContext" "auto" $global }}
{{- $found := $root.Capabilities.APIVersions.Has "security.openshift.io/v1" }}
{{- if or (eq $adapt "force") (and (eq $adapt "auto") $found) }}
{{- $context = omit $context "fsGroup" "runAsUser" "runAsGroup" }}
{{- end }}
{{- if not $context.seLinuxOptions }}{{ $context = omit $context "seLinuxOptions" }}{{ end }}
{{- if (last .).enabled -}}
securityContext: {{- toYaml $context | nindent 2 }}
{{- end }}
{{- end }}
