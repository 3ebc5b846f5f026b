{{/* Names, labels and addresses. They are Bitnami's, so that its releases upgrade in place. */}}

{{- define "etcdd.name" -}}
{{ .Values.nameOverride | default "etcd" | trunc 63 | trimSuffix "-" }}
{{- end }}

{{- define "etcdd.fullname" -}}
{{- $name := include "etcdd.name" . }}
{{- $joined := printf "%s-%s" .Release.Name $name }}
{{- .Values.fullnameOverride | default (ternary .Release.Name $joined (contains $name .Release.Name)) }}
{{- end }}

{{- define "etcdd.headless" -}}
{{ include "etcdd.fullname" . }}-headless
{{- end }}

{{/* What follows a pod's name in DNS. */}}
{{- define "etcdd.domain" -}}
{{ include "etcdd.headless" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* (list $ PORT HOST): the URL of the port "client" or "peer". */}}
{{- define "etcdd.url" -}}
{{- $values := (first .).Values }}
{{- $port := index . 1 }}
{{- $scheme := ternary "https" "http" (get $values.auth $port).secureTransport }}
{{- if and (eq $port "peer") (include "etcdd.peerSecret" (first .)) }}{{ $scheme = "https" }}{{ end }}
{{- printf "%s://%s:%d" $scheme (last .) (get $values.containerPorts $port | int) }}
{{- end }}

{{/* (list $ PORT POD) */}}
{{- define "etcdd.podUrl" -}}
{{- $host := printf "%s.%s" (last .) (include "etcdd.domain" (first .)) }}
{{- include "etcdd.url" (list (first .) (index . 1) $host) }}
{{- end }}

{{/* NAME=PEER_URL,... */}}
{{- define "etcdd.members" -}}
{{- range $ordinal := until (int .Values.replicaCount) }}
{{- $pod := printf "%s-%d" (include "etcdd.fullname" $) $ordinal }}
{{- if $ordinal }},{{ end }}{{ $pod }}={{ include "etcdd.podUrl" (list $ "peer" $pod) }}
{{- end }}
{{- end }}

{{- define "etcdd.servicePort" -}}
{{- $port := int .Values.service.ports.client }}
{{- ternary (.Values.service.port | default $port | int) $port (eq $port 2379) }}
{{- end }}

{{- define "etcdd.serviceAccount" -}}
{{- $own := ternary (include "etcdd.fullname" .) "default" .Values.serviceAccount.create }}
{{- .Values.serviceAccount.name | default $own }}
{{- end }}

{{/* Prometheus's label `job`. The alerts take a job for a cluster. */}}
{{- define "etcdd.job" -}}
etcd/{{ .Release.Namespace }}/{{ include "etcdd.fullname" . }}
{{- end }}

{{/* (list $ VALUE): a value as YAML, with the templates in it filled in. */}}
{{- define "etcdd.render" -}}
{{- $text := last . | default "" }}
{{- if not (kindIs "string" $text) }}{{ $text = toYaml $text }}{{ end }}
{{- if contains "{{" $text }}{{ tpl $text (first .) }}{{ else }}{{ $text }}{{ end }}
{{- end }}

{{/* (list $ MAP...): the maps as one; the first that has a key counts. */}}
{{- define "etcdd.merge" -}}
{{- $all := dict }}
{{- range reverse (rest .) }}
{{- range $key, $value := include "etcdd.render" (list (first $) .) | fromYaml }}
{{- $_ := set $all $key $value }}
{{- end }}
{{- end }}
{{- toYaml $all }}
{{- end }}

{{/* (list $ MAP KEY...): those of the keys that have a value, as fields of an object. */}}
{{- define "etcdd.fields" -}}
{{- range $key := slice . 2 }}
{{- with get (index $ 1) $key }}
{{ $key }}: {{- include "etcdd.render" (list (first $) .) | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

{{/* Services use it too: during a takeover they must find the old pods and the new ones. */}}
{{- define "etcdd.selector" -}}
{{- $own := dict "app.kubernetes.io/name" (include "etcdd.name" .) }}
{{- $_ := set $own "app.kubernetes.io/instance" .Release.Name }}
{{- $all := include "etcdd.merge" (list . .Values.podLabels .Values.commonLabels $own) | fromYaml }}
{{- $selector := pick $all "app.kubernetes.io/name" "app.kubernetes.io/instance" }}
{{- $component := .Values.componentInSelector }}
{{- if not (kindIs "bool" $component) }}
{{- $live := include "etcdd.live" . | fromYaml }}
{{- $component = or (not $live) (hasKey $live.selector "app.kubernetes.io/component") }}
{{- end }}
{{- if $component }}{{ $_ := set $selector "app.kubernetes.io/component" "etcd" }}{{ end }}
{{- toYaml $selector }}
{{- end }}

{{- define "etcdd.labels" -}}
app.kubernetes.io/name: {{ include "etcdd.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: etcd
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* (dict "root" $ "suffix" "labels" "annotations" "namespace"); all but root are optional. */}}
{{- define "etcdd.metadata" -}}
{{- $root := .root }}
{{- $version := dict "helm.sh/chart" (printf "etcdd-%s" $root.Chart.Version | replace "+" "_") }}
{{- $labels := list $root .labels $root.Values.commonLabels (include "etcdd.labels" $root) $version }}
{{- $annotations := list $root .annotations $root.Values.commonAnnotations -}}
metadata:
  name: {{ .name | default (print (include "etcdd.fullname" $root) (.suffix | default "")) | quote }}
  namespace: {{ .namespace | default $root.Release.Namespace | quote }}
  labels: {{- include "etcdd.merge" $labels | nindent 4 }}
  {{- with include "etcdd.merge" $annotations | fromYaml }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
