{{/* What the release has in Kubernetes. `helm template` and a first installation find nothing. */}}

{{/* Facts of the live StatefulSet, ours or Bitnami's, as YAML. */}}
{{- define "etcdd.live" -}}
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
selector: {{ toJson .spec.selector.matchLabels }}
parallel: {{ eq (.spec.podManagementPolicy | default "") "Parallel" }}
rolling: {{ ne (dig "status" "currentRevision" "" .) (dig "status" "updateRevision" "" .) }}
foreign: {{ ne (get $env "ETCD_INITIAL_CLUSTER_STATE") "auto" }}
removesMembers: {{ contains "prestop.sh" (toJson $lifecycle) }}
hasPassword: {{ or (hasKey $env "ETCD_ROOT_PASSWORD") (hasKey $env "ETCD_ROOT_PASSWORD_FILE") }}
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
