{{/* What the release has in Kubernetes. `helm template` and a first installation find nothing. */}}

{{/* (list $ TEMPLATE): includes it only once, so all objects agree, and lookups are not repeated. */}}
{{- define "etcdd.once" -}}
{{- if not (hasKey (first .) (last .)) }}
{{- $_ := set (first .) (last .) (include (last .) (first .)) }}
{{- end }}
{{- get (first .) (last .) }}
{{- end }}

{{/* Empty under `helm template`. An API server answers with a list, even if that has no items. */}}
{{- define "etcdd.canLookUp" -}}
{{- if lookup "v1" "Secret" .Release.Namespace "" }}true{{ end }}
{{- end }}

{{/* Facts of the live StatefulSet, ours or Bitnami's, as YAML. */}}
{{- define "etcdd.live" -}}
{{- include "etcdd.once" (list . "etcdd.lookUpLive") }}
{{- end }}

{{- define "etcdd.lookUpLive" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "etcdd.fullname" .) }}
{{- $env := dict }}
{{- $lifecycle := dict }}
{{- range .spec.template.spec.containers }}
{{- if eq .name "etcd" }}
{{- range .env }}{{ $_ := set $env .name (.value | default "") }}{{ end }}
{{- $lifecycle = .lifecycle }}
{{- end }}
{{- end }}
replicas: {{ .spec.replicas }}
ready: {{ dig "status" "readyReplicas" 0 . }}
available: {{ dig "status" "availableReplicas" 0 . }}
minReadySeconds: {{ dig "spec" "minReadySeconds" 0 . }}
claimTemplates: {{ dig "spec" "volumeClaimTemplates" list . | toJson }}
claimsBeforeRestore: {{ dig "metadata" "annotations" "etcdd/claims-before-restore" "" . | quote }}
{{- $strategy := .spec.updateStrategy | default dict }}
lacksPartition: {{ and (eq (toString $strategy.type) "RollingUpdate") (not $strategy.rollingUpdate) }}
omitsStrategy: {{ dig "metadata" "annotations" "etcdd/default-update-strategy" false . }}
selector: {{ toJson .spec.selector.matchLabels }}
parallel: {{ eq (.spec.podManagementPolicy | default "") "Parallel" }}
rolling: {{ ne (dig "status" "currentRevision" "" .) (dig "status" "updateRevision" "" .) }}
foreign: {{ ne (get $env "ETCD_INITIAL_CLUSTER_STATE") "auto" }}
removesMembers: {{ contains "prestop.sh" (toJson $lifecycle) }}
hasPassword: {{ or (hasKey $env "ETCD_ROOT_PASSWORD") (hasKey $env "ETCD_ROOT_PASSWORD_FILE") }}
peerSecret: {{ hasKey $env "ETCD_PEER_TLS_SECRET_FILE" }}
peerAutoTls: {{ hasKey $env "ETCD_PEER_AUTO_TLS" }}
peerUrl: {{ get $env "ETCD_INITIAL_ADVERTISE_PEER_URLS" | quote }}
clientUrl: {{ get $env "ETCD_LISTEN_CLIENT_URLS" | quote }}
{{- range .spec.template.spec.volumes }}
{{- if eq .name "etcd-client-certs" }}
clientSecret: {{ dig "secret" "secretName" "" . | quote }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* (list $ SUFFIX KEY): a value of one of the release's own Secrets, in base64. */}}
{{- define "etcdd.liveSecret" -}}
{{- $name := print (include "etcdd.fullname" (first .)) (index . 1) }}
{{- dig "data" (last .) "" (lookup "v1" "Secret" (first .).Release.Namespace $name) }}
{{- end }}

{{/* Not empty if the hook, which gets the new settings, could not reach the live members. */}}
{{- define "etcdd.clientPortChanges" -}}
{{- with include "etcdd.live" . | fromYaml }}
{{- $url := include "etcdd.url" (list $ "client" "0.0.0.0") }}
{{- $secret := (include "etcdd.tls" (list $ "client") | fromYaml).secret | default "" }}
{{- if or (ne .clientUrl $url) (ne (.clientSecret | default "") $secret) }}true{{ end }}
{{- end }}
{{- end }}

{{/*
A release that began with chart 1.0.0 has the partition of Kubernetes' default strategy, and not one
from Helm. Its annotation records that. Not empty for such a release, if the values ask for that
default.
*/}}
{{- define "etcdd.omitsStrategy" -}}
{{- with include "etcdd.live" . | fromYaml }}
{{- if or .omitsStrategy (and .lacksPartition (not .foreign)) }}
{{- if deepEqual $.Values.updateStrategy (dict "type" "RollingUpdate") }}true{{ end }}
{{- end }}
{{- end }}
{{- end }}

{{/*
Since 1.37, a rollout deletes all pods at once that have not been ready for minReadySeconds.
Not empty if that could take a ready member while another is missing too.
*/}}
{{- define "etcdd.hasYoungPods" -}}
{{- with include "etcdd.live" . | fromYaml }}
{{- $seconds := include "etcdd.minReadySeconds" $ | int }}
{{- $old := ternary 0 (int .available) (lt (int .minReadySeconds) $seconds) }}
{{- if and (gt (int .ready) $old) (gt (sub $.Values.replicaCount $old) 1) }}true{{ end }}
{{- end }}
{{- end }}
