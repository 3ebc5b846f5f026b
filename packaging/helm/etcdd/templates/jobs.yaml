{{- /*
Helm runs these Jobs before it applies anything else of a revision. In a rollback that revision is
an old one. So a Job must start whatever the running revision has, also if that is Bitnami's: it has
no service account, and all its references are optional.
*/}}
{{- $job := .Values.preUpgradeJob }}
{{- $name := include "etcdd.fullname" . }}

{{- /* (list $ NAME EVENTS WEIGHT): a Job, up to its container's command. */}}
{{- define "etcdd.hookJob" }}
{{- $task := index . 1 }}
{{- $hook := dict "helm.sh/hook" (index . 2) }}
{{- $defaults := dict "helm.sh/hook-weight" (last .) }}
{{- $_ := set $defaults "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- with $root := first . }}
{{- $job := .Values.preUpgradeJob }}
{{- $name := include "etcdd.fullname" . }}
{{- $annotations := include "etcdd.merge" (list . $hook $job.annotations $defaults) -}}
apiVersion: batch/v1
kind: Job
{{ include "etcdd.metadata" (dict "root" . "suffix" (print "-" $task) "annotations" $annotations) }}
spec:
  # The command retries by itself.
  backoffLimit: 0
  template:
    metadata:
      {{- /* Another name keeps the pod out of the Services; a NetworkPolicy admits a client. */}}
      {{- $own := dict "app.kubernetes.io/name" (print $name "-" $task) }}
      {{- $_ := set $own "app.kubernetes.io/component" $task }}
      {{- $_ := set $own (print $name "-client") "true" }}
      {{- $labels := list . $own $job.podLabels .Values.commonLabels (include "etcdd.labels" .) }}
      labels: {{- include "etcdd.merge" $labels | nindent 8 }}
      {{- include "etcdd.fields" (list . (dict "annotations" $job.podAnnotations) "annotations")
          | indent 6 }}
    spec:
      {{- include "etcdd.podSettings" . | nindent 6 }}
      {{- $place := dict "affinity" $job.affinity }}
      {{- range list "nodeSelector" "tolerations" }}
      {{- $_ := set $place . (get $job . | default (get $root.Values .)) }}
      {{- end }}
      {{- include "etcdd.fields" (list . $place "affinity" "nodeSelector" "tolerations")
          | indent 6 }}
      restartPolicy: Never
      automountServiceAccountToken: false
      containers:
        - name: {{ $task }}
          {{- include "etcdd.image" . | nindent 10 }}
          {{- include "etcdd.securityContext" (list . .Values.containerSecurityContext)
              | nindent 10 }}
          {{- $least := dict "requests" (dict "cpu" "10m" "memory" "64Mi") }}
          resources: {{- $job.resources | default $least | toYaml | nindent 12 }}
{{- end }}
{{- end }}

{{- if $job.enabled }}
{{- $tls := include "etcdd.tls" (list . "client") | fromYaml }}
{{- $endpoints := list }}
{{- range until (int .Values.replicaCount) }}
{{- $url := include "etcdd.podUrl" (list $ "client" (printf "%s-%d" $name .)) }}
{{- $endpoints = append $endpoints $url }}
{{- end }}
---
{{ include "etcdd.hookJob" (list . "resize" "pre-upgrade,pre-rollback" "0") }}
          command: [sh, -c, {{ .Files.Get "files/resize.sh" | quote }}, resize]
          args: [{{ include "etcdd.members" . | quote }}, "{{ int $job.timeoutSeconds }}"]
          env:
            - name: LIVE_MEMBERS
              valueFrom:
                configMapKeyRef:
                  name: {{ $name }}-cluster
                  key: ETCD_INITIAL_CLUSTER
                  optional: true
            - name: POD_DOMAIN
              value: {{ include "etcdd.domain" . }}
            - name: ETCDCTL_ENDPOINTS
              value: {{ join "," $endpoints }}
            {{- /* A certificate may name the user. */}}
            {{- if or (include "etcdd.hasPassword" .) (not $tls.demandsCertificate) }}
            # A later revision may turn authentication on. While it is off, no user counts.
            - name: ROOT_PASSWORD
              valueFrom:
                secretKeyRef:
                  {{- include "etcdd.passwordRef" . | nindent 18 }}
                  optional: true
            - name: ETCDCTL_USER
              value: root:$(ROOT_PASSWORD)
            {{- end }}
            {{- range $flag, $value := include "etcdd.clientTls" . | fromYaml }}
            - {name: ETCDCTL_{{ upper $flag | replace "-" "_" }}, value: {{ quote $value }}}
            {{- end }}
          {{- if or $tls.issued $tls.demandsCertificate }}
          volumeMounts: [{name: etcd-client-certs, mountPath: {{ $tls.folder }}, readOnly: true}]
      volumes:
        - name: etcd-client-certs
          secret: {secretName: {{ quote $tls.secret }}, defaultMode: 288, optional: true}
          {{- end }}

{{- if include "etcdd.hasYoungPods" . }}
---
{{ include "etcdd.hookJob" (list . "wait" "pre-upgrade" "-1") }}
          command: [sleep, "{{ include "etcdd.minReadySeconds" . }}"]
{{- end }}
{{- end }}
