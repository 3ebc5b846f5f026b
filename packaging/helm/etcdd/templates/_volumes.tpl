{{/* The members' claims. */}}

{{- define "etcdd.claimTemplates" -}}
{{- with .Values.persistence }}
{{- if .enabled -}}
- metadata:
    name: data
    {{- include "etcdd.fields" (list $ . "annotations" "labels") | indent 4 }}
  spec:
    {{- include "etcdd.fields" (list $ . "accessModes" "selector") | indent 4 }}
    resources:
      requests: {storage: {{ quote .size }}}
    {{- $global := $.Values.global | default dict }}
    {{- with coalesce $global.storageClass .storageClass $global.defaultStorageClass }}
    storageClassName: {{ ternary "" . (eq . "-") | quote }}
    {{- end }}
{{- end }}
{{- end }}
{{ include "etcdd.render" (list . .Values.extraVolumeClaimTemplates) }}
{{- end }}

{{/* The names and bytes of a list of claim templates. The API server writes 1.5Gi as 1536Mi. */}}
{{- define "etcdd.claimSizes" -}}
{{- $units := dict "" 1 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 }}
{{- $_ := merge $units (dict "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50) }}
{{- range . }}
{{- $size := dig "spec" "resources" "requests" "storage" 0 . | toString }}
{{- $unit := regexFind "[A-Za-z]*$" $size }}
{{ .metadata.name }}: {{ mulf (trimSuffix $unit $size) (get $units $unit) | printf "%.0f" }}
{{- end }}
{{- end }}

{{/* Their other settings, without what the API server fills in. */}}
{{- define "etcdd.claimSettings" -}}
{{- range . }}
{{ list .metadata.labels .metadata.annotations .spec.selector | compact | toJson }}
{{ list .spec.accessModes .spec.storageClassName | toJson }}
{{- end }}
{{- end }}

{{/* (list $ ORDINAL): the UID of that pod's claim, if it exists. */}}
{{- define "etcdd.liveClaim" -}}
{{- $name := printf "data-%s-%d" (include "etcdd.fullname" (first .)) (last .) }}
{{- dig "metadata" "uid" "" (lookup "v1" "PersistentVolumeClaim" (first .).Release.Namespace $name) }}
{{- end }}

{{- define "etcdd.hasClaims" -}}
{{- range until (int .Values.replicaCount) }}{{ include "etcdd.liveClaim" (list $ .) }}{{ end }}
{{- end }}

{{/*
The UIDs of the claims that removed members had left at the last restore. Their data belongs to the
lost cluster, and no member joins the restored one with it.
*/}}
{{- define "etcdd.claimsBeforeRestore" -}}
{{- if .Values.backup.restoreIfEmpty }}
{{- $found := list }}
{{- range untilStep (int .Values.replicaCount) 9 1 }}
{{- $found = append $found (include "etcdd.liveClaim" (list $ .)) }}
{{- end }}
{{- compact $found | join "," }}
{{- else }}
{{- (include "etcdd.live" . | fromYaml).claimsBeforeRestore | default "" }}
{{- end }}
{{- end }}
