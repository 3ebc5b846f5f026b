{{/* Parts of the pods. */}}

{{- define "etcdd.image" -}}
{{- $image := .Values.image }}
{{- $registry := (.Values.global).imageRegistry | default $image.registry }}
{{- $name := list $registry $image.repository | compact | join "/" }}
{{- if $image.digest -}}
image: {{ printf "%s@%s" $name $image.digest | quote }}
{{- else -}}
image: {{ printf "%s:%v" $name ($image.tag | default .Chart.AppVersion) | quote }}
{{- end }}
imagePullPolicy: {{ $image.pullPolicy }}
# The image's own directory is closed to this user.
workingDir: /
{{- end }}

{{/* What the members and the hook have in common. */}}
{{- define "etcdd.podSettings" -}}
# A Service named etcd would add ETCD_* variables.
enableServiceLinks: false
{{- with concat ((.Values.global).imagePullSecrets | default list) .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ if kindIs "map" . }}{{ .name | quote }}{{ else }}{{ quote . }}{{ end }}
  {{- end }}
{{- end }}
{{ include "etcdd.securityContext" (list . .Values.podSecurityContext) }}
{{- include "etcdd.fields" (list . .Values "priorityClassName" "runtimeClassName" "schedulerName") }}
{{- end }}

{{/* With --reuse-values, a release of chart 1.0.0 lacks the value. */}}
{{- define "etcdd.minReadySeconds" -}}
{{ ternary .Values.minReadySeconds 30 (hasKey .Values "minReadySeconds") | int }}
{{- end }}

{{- define "etcdd.affinity" -}}
{{- $selector := dict "matchLabels" (include "etcdd.selector" . | fromYaml) }}
{{- $term := dict "labelSelector" $selector "topologyKey" "kubernetes.io/hostname" }}
{{- $all := dict }}
{{- $hard := "requiredDuringSchedulingIgnoredDuringExecution" }}
{{- $soft := "preferredDuringSchedulingIgnoredDuringExecution" }}
{{- range $kind := list "podAffinity" "podAntiAffinity" }}
{{- $preset := get $.Values (print $kind "Preset") | default "" }}
{{- if eq $preset "hard" }}
{{- $_ := set $all $kind (dict $hard (list $term)) }}
{{- else if eq $preset "soft" }}
{{- $_ := set $all $kind (dict $soft (list (dict "weight" 100 "podAffinityTerm" $term))) }}
{{- end }}
{{- end }}
{{- with .Values.nodeAffinityPreset }}
{{- $nodes := dict "matchExpressions" (list (dict "key" .key "operator" "In" "values" .values)) }}
{{- if eq .type "hard" }}
{{- $_ := set $all "nodeAffinity" (dict $hard (dict "nodeSelectorTerms" (list $nodes))) }}
{{- else if eq .type "soft" }}
{{- $_ := set $all "nodeAffinity" (dict $soft (list (dict "weight" 100 "preference" $nodes))) }}
{{- end }}
{{- end }}
{{- include "etcdd.render" (list . (.Values.affinity | default $all)) | default "{}" }}
{{- end }}

{{/* The variables that have a plain value, as a map. */}}
{{- define "etcdd.variables" -}}
{{- $values := .Values }}
{{- $retention := $values.autoCompactionRetention -}}
ETCD_NAME: $(MY_POD_NAME)
ETCD_DATA_DIR: /bitnami/etcd/data
ETCD_TAKE_OVER_ETCD_DATA: "true"
ETCD_LOG_LEVEL: {{ ternary "debug" $values.logLevel $values.image.debug }}
ETCD_INITIAL_CLUSTER_STATE: auto
ETCD_INITIAL_CLUSTER_TOKEN: {{ quote $values.initialClusterToken }}
# Enough to grow from 1 to 9 members in one step.
ETCD_MAX_LEARNERS: "8"
ETCD_LISTEN_CLIENT_URLS: {{ include "etcdd.url" (list . "client" "0.0.0.0") }}
ETCD_LISTEN_PEER_URLS: {{ include "etcdd.url" (list . "peer" "0.0.0.0") }}
ETCD_LISTEN_METRICS_URLS: http://0.0.0.0:{{ int $values.containerPorts.metrics }}
ETCD_ADVERTISE_CLIENT_URLS: {{ include "etcdd.podUrl" (list . "client" "$(MY_POD_NAME)") }}
ETCD_INITIAL_ADVERTISE_PEER_URLS: {{ include "etcdd.podUrl" (list . "peer" "$(MY_POD_NAME)") }}
# etcddutl would write its temporary files to /var/tmp, which is read-only.
TMPDIR: /tmp
# For `kubectl exec`. With ETCDCTL_* variables, etcdctl would refuse commands that give these flags.
CLIENT_FLAGS: --endpoints={{ include "etcdd.podUrl" (list . "client" "$(MY_POD_NAME)") }}
{{- range $flag, $value := include "etcdd.clientTls" . | fromYaml }} --{{ $flag }}={{ $value }}{{ end }}
{{- if $retention }}
ETCD_AUTO_COMPACTION_MODE: {{ $values.autoCompactionMode | default "periodic" }}
ETCD_AUTO_COMPACTION_RETENTION: {{ toJson $retention | trimAll "\"" | quote }}
{{- end }}

{{- if include "etcdd.authenticates" . }}
# The container then refuses to start with an empty password.
ALLOW_NONE_AUTHENTICATION: "no"
{{- if $values.usePasswordFiles }}
ETCD_ROOT_PASSWORD_FILE: /opt/bitnami/etcd/secrets/password
{{- end }}
{{- else }}
ALLOW_NONE_AUTHENTICATION: "yes"
{{- end }}
{{- if include "etcdd.tokenSecret" . }}
{{- with $values.auth.token }}
{{- $key := print "/opt/bitnami/etcd/certs/token/" .privateKey.filename }}
ETCD_AUTH_TOKEN: jwt,priv-key={{ $key }},sign-method={{ .signMethod }},ttl={{ .ttl }}
{{- end }}
{{- end }}
{{- with include "etcdd.peerSecret" . | fromYaml }}
ETCD_PEER_TLS_SECRET_FILE: /etc/etcdd/peer/{{ .key }}
{{- end }}
{{- if include "etcdd.joinSecret" . }}
ETCD_JOIN_SECRET_FILE: /etc/etcdd/join/{{ $values.auth.join.existingSecretKey }}
{{- end }}

{{- range $name, $prefix := dict "client" "ETCD" "peer" "ETCD_PEER" }}
{{- $port := get $values.auth $name }}
{{- with include "etcdd.tls" (list $ $name) | fromYaml }}
{{ $prefix }}_CERT_FILE: {{ .cert }}
{{ $prefix }}_KEY_FILE: {{ .key }}
{{- if $port.enableAuthentication }}
{{ $prefix }}_CLIENT_CERT_AUTH: "true"
{{- end }}
{{- /* Members need the CA to trust each other's issued certificates. */}}
{{- if or .demandsCertificate (and .issued (eq $name "peer")) }}
{{ $prefix }}_TRUSTED_CA_FILE: {{ .ca }}
{{- end }}
{{- else }}
{{- if $port.secureTransport }}
{{ $prefix }}_AUTO_TLS: "true"
{{- end }}
{{- end }}
{{- end }}

{{- with $values.backup }}
{{- if or .url .existingClaim }}
ETCD_BACKUP_URL: {{ .url | default (print "file:///backups/" (include "etcdd.fullname" $)) | quote }}
ETCD_BACKUP_RETENTION: {{ quote .retention }}
{{- if .readOnly }}
ETCD_BACKUP_READ_ONLY: "true"
{{- end }}
{{- if .keySecret }}
ETCD_BACKUP_KEY_FILE: /etc/etcdd/backup/{{ .keySecretKey }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The Secrets that a member mounts: volume's name -> secret, folder and, if only one, key. */}}
{{- define "etcdd.secretMounts" -}}
{{- if and .Values.usePasswordFiles (include "etcdd.authenticates" .) }}
{{- $password := include "etcdd.passwordRef" . | fromYaml }}
etcd-secrets:
  secret: {{ quote $password.name }}
  folder: /opt/bitnami/etcd/secrets
  items: [{key: {{ quote $password.key }}, path: password}]
{{- end }}
{{- with include "etcdd.tokenSecret" . }}
etcd-jwt-token: {secret: {{ quote . }}, folder: /opt/bitnami/etcd/certs/token}
{{- end }}
{{- with include "etcdd.peerSecret" . | fromYaml }}
etcd-peer-secret: {secret: {{ quote .name }}, folder: /etc/etcdd/peer}
{{- end }}
{{- with include "etcdd.joinSecret" . }}
etcd-join-secret: {secret: {{ quote . }}, folder: /etc/etcdd/join}
{{- end }}
{{- with include "etcdd.render" (list . .Values.backup.keySecret) }}
etcd-backup-key: {secret: {{ quote . }}, folder: /etc/etcdd/backup}
{{- end }}
{{- range $name := list "client" "peer" }}
{{- with include "etcdd.tls" (list $ $name) | fromYaml }}
etcd-{{ $name }}-certs: {secret: {{ quote .secret }}, folder: {{ .folder }}}
{{- end }}
{{- end }}
{{- end }}

{{/* (list $ KIND PATH); KIND is startup, liveness or readiness. */}}
{{- define "etcdd.probe" -}}
{{- $root := first . }}
{{- $kind := index . 1 }}
{{- $own := get $root.Values (print $kind "Probe") }}
{{- with get $root.Values (print "custom" (title $kind) "Probe") -}}
{{ $kind }}Probe: {{- include "etcdd.render" (list $root .) | nindent 2 }}
{{- else }}
{{- if $own.enabled -}}
{{ $kind }}Probe:
  httpGet: {path: {{ last $ }}, port: metrics}
  {{- omit $own "enabled" | toYaml | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
