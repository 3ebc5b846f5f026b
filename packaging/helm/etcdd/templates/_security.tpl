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

{{/* The name and key of the Secret from which members derive peer TLS, if they do. */}}
{{- define "etcdd.peerSecret" -}}
{{- if include "etcdd.once" (list . "etcdd.usesPeerSecret") }}
{{- $given := .Values.auth.peerSecret | default dict }}
{{- $existing := include "etcdd.render" (list . $given.existingSecret) -}}
name: {{ $existing | default (print (include "etcdd.fullname" .) "-peer-secret") | quote }}
key: {{ and $existing $given.existingSecretKey | default "peer-secret" | quote }}
{{- end }}
{{- end }}

{{/*
Without a value, only a cluster that is known to be new gets the secret: it changes the peer URLs.
Values that name a join secret are made for `helm template`, and must mean the same without it.
*/}}
{{- define "etcdd.usesPeerSecret" -}}
{{- $auth := .Values.auth }}
{{- $live := include "etcdd.live" . | fromYaml }}
{{- $uses := false }}
{{- if kindIs "bool" ($auth.peerSecret).enabled }}
{{- $uses = $auth.peerSecret.enabled }}
{{- else if ($auth.peerSecret).existingSecret }}
{{- $uses = true }}
{{- else if $live }}
{{- $uses = $live.peerSecret }}
{{- else if or $auth.peer.secureTransport $auth.join.existingSecret }}
{{- else if include "etcdd.liveSecret" (list . "-peer-secret" "peer-secret") }}
{{- $uses = true }}
{{- else if and .Release.IsInstall (include "etcdd.once" (list . "etcdd.canLookUp")) }}
{{- $uses = not (include "etcdd.hasClaims" .) }}
{{- end }}
{{- if $uses }}true{{ end }}
{{- end }}

{{/* The name of the Secret with the join secret, if there is one. */}}
{{- define "etcdd.joinSecret" -}}
{{- $join := .Values.auth.join }}
{{- $peer := .Values.auth.peer }}
{{- $needed := or (include "etcdd.hasPassword" .) $peer.secureTransport }}
{{- $verified := or $peer.enableAuthentication (include "etcdd.peerSecret" .) }}
{{- $live := include "etcdd.liveSecret" (list . "-join" $join.existingSecretKey) }}
{{- if $join.existingSecret }}
{{- include "etcdd.render" (list . $join.existingSecret) }}
{{- else if or $live (and $needed (not $verified)) }}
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

{{/* etcdctl's TLS flags for the client port, as a map. */}}
{{- define "etcdd.clientTls" -}}
{{- $tls := include "etcdd.tls" (list . "client") | fromYaml }}
{{- if or $tls.issued $tls.demandsCertificate }}
cacert: {{ $tls.ca }}
cert: {{ $tls.cert }}
key: {{ $tls.key }}
{{- else if .Values.auth.client.secureTransport }}
# The values name no CA.
insecure-skip-tls-verify: true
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
