{{- /*
Helm runs this Job before it applies anything else of the new revision. So the Job uses only what
the old revision has, also if that is Bitnami's: the pods' names in DNS, the root password and the
client certificate. It has no service account, and does not read the ConfigMap.
*/}}
{{- $job := .Values.preUpgradeJob }}
{{- if and $job.enabled (not .Values.backup.restoreIfEmpty) }}
{{- $name := include "etcdd.fullname" . }}
{{- $tls := include "etcdd.tls" (list . "client") | fromYaml }}
{{- $events := "pre-upgrade,pre-rollback" }}
{{- $noMembers := and .Release.IsUpgrade (not (include "etcdd.live" .)) }}
{{- if or $noMembers (include "etcdd.clientPortChanges" .) }}
{{- $events = "pre-rollback" }}
{{- end }}
{{- $hook := dict "helm.sh/hook" $events }}
{{- $policy := dict "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- $annotations := include "etcdd.merge" (list . $hook $job.annotations $policy) }}
{{- $endpoints := list }}
{{- range until (int .Values.replicaCount) }}
{{- $url := include "etcdd.podUrl" (list $ "client" (printf "%s-%d" $name .)) }}
{{- $endpoints = append $endpoints $url }}
{{- end -}}
apiVersion: batch/v1
kind: Job
{{ include "etcdd.metadata" (dict "root" . "suffix" "-resize" "annotations" $annotations) }}
spec:
  # The command retries by itself.
  backoffLimit: 0
  template:
    metadata:
      {{- /* Another name keeps the pod out of the Services; a NetworkPolicy admits a client. */}}
      {{- $own := dict "app.kubernetes.io/name" (print $name "-resize") }}
      {{- $_ := set $own "app.kubernetes.io/component" "resize" }}
      {{- $_ := set $own (print $name "-client") "true" }}
      {{- $labels := list . $own $job.podLabels .Values.commonLabels (include "etcdd.labels" .) }}
      labels: {{- include "etcdd.merge" $labels | nindent 8 }}
      {{- include "etcdd.fields" (list . (dict "annotations" $job.podAnnotations) "annotations")
          | indent 6 }}
    spec:
      {{- include "etcdd.podSettings" . | nindent 6 }}
      {{- $place := dict "affinity" $job.affinity }}
      {{- range list "nodeSelector" "tolerations" }}
      {{- $_ := set $place . (get $job . | default (get $.Values .)) }}
      {{- end }}
      {{- include "etcdd.fields" (list . $place "affinity" "nodeSelector" "tolerations")
          | indent 6 }}
      restartPolicy: Never
      automountServiceAccountToken: false
      containers:
        - name: resize
          {{- include "etcdd.image" . | nindent 10 }}
          command: [etcddutl, resize]
          args:
            - --members={{ include "etcdd.members" . }}
            - --timeout={{ int $job.timeoutSeconds }}s
          {{- include "etcdd.securityContext" (list . .Values.containerSecurityContext)
              | nindent 10 }}
          {{- $least := dict "requests" (dict "cpu" "10m" "memory" "64Mi") }}
          resources: {{- $job.resources | default $least | toYaml | nindent 12 }}
          env:
            - name: ETCDCTL_ENDPOINTS
              value: {{ join "," $endpoints }}
            {{- if include "etcdd.hasPassword" . }}
            # The Secret is missing if this upgrade turns authentication on. No user counts then.
            - name: ROOT_PASSWORD
              valueFrom:
                secretKeyRef:
                  {{- include "etcdd.passwordRef" . | nindent 18 }}
                  optional: true
            - name: ETCDCTL_USER
              value: root:$(ROOT_PASSWORD)
            {{- end }}
            {{- if or $tls.issued $tls.demandsCertificate }}
            - {name: ETCDCTL_CACERT, value: {{ $tls.ca }}}
            - {name: ETCDCTL_CERT, value: {{ $tls.cert }}}
            - {name: ETCDCTL_KEY, value: {{ $tls.key }}}
          volumeMounts: [{name: etcd-client-certs, mountPath: {{ $tls.folder }}, readOnly: true}]
      volumes:
        - name: etcd-client-certs
          secret: {secretName: {{ quote $tls.secret }}, defaultMode: 288}
            {{- else if .Values.auth.client.secureTransport }}
            # The values name no CA.
            - {name: ETCDCTL_INSECURE_SKIP_TLS_VERIFY, value: "true"}
            {{- end }}
{{- end }}
