{{- $values := .Values }}
{{- $selector := include "etcdd.selector" . }}
{{- $mounts := include "etcdd.secretMounts" . | fromYaml }}
{{- $extraEnv := include "etcdd.render" (list . $values.extraEnvVars) | fromYamlArray }}
{{- $variables := include "etcdd.variables" . | fromYaml }}
{{- range $extraEnv }}{{ $_ := unset $variables .name }}{{ end }}
{{- $annotations := dict }}
{{- with include "etcdd.claimsBeforeRestore" . }}
{{- $_ := set $annotations "etcdd/claims-before-restore" . }}
{{- end }}
{{- with include "etcdd.omitsStrategy" . }}
{{- $_ := set $annotations "etcdd/default-update-strategy" . }}
{{- end }}
{{- $chown := and $values.volumePermissions.enabled $values.persistence.enabled -}}
apiVersion: apps/v1
kind: StatefulSet
{{ include "etcdd.metadata" (dict "root" . "annotations" $annotations) }}
spec:
  replicas: {{ int $values.replicaCount }}
  serviceName: {{ include "etcdd.headless" . }}
  # No member is ready before a quorum runs.
  podManagementPolicy: Parallel
  minReadySeconds: {{ include "etcdd.minReadySeconds" . }}
  {{- $strategy := deepCopy ($values.updateStrategy | default dict) }}
  {{- if ne (toString $strategy.type) "OnDelete" }}
  # Without a partition, Kubernetes gives a deleted low pod the old revision again. Version 1.37
  # then deletes and creates that pod in an endless loop.
  {{- $_ := set $strategy "rollingUpdate" (or $strategy.rollingUpdate (dict "partition" 0)) }}
  {{- end }}
  {{- if not (include "etcdd.omitsStrategy" .) }}
  updateStrategy: {{- toYaml $strategy | nindent 4 }}
  {{- end }}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  # Nothing in the template depends on replicaCount, so a resize restarts no pod.
  template:
    metadata:
      {{- $labels := list . $selector $values.podLabels $values.commonLabels }}
      labels: {{- include "etcdd.merge" (append $labels (include "etcdd.labels" .)) | nindent 8 }}
      {{- $scrape := ternary $values.metrics.podAnnotations dict $values.metrics.enabled }}
      annotations: {{- include "etcdd.merge" (list . $values.podAnnotations $scrape) | nindent 8 }}
    spec:
      {{- include "etcdd.podSettings" . | nindent 6 }}
      {{- $copied := list "nodeSelector" "tolerations" "topologySpreadConstraints" "hostAliases" }}
      {{- include "etcdd.fields" (concat (list . $values) $copied) | indent 6 }}
      affinity: {{- include "etcdd.affinity" . | nindent 8 }}
      serviceAccountName: {{ include "etcdd.serviceAccount" . | quote }}
      automountServiceAccountToken: {{ $values.automountServiceAccountToken }}
      shareProcessNamespace: {{ $values.shareProcessNamespace }}
      terminationGracePeriodSeconds: {{ $values.terminationGracePeriodSeconds | default 30 | int }}
      {{- if or $chown $values.initContainers }}
      initContainers:
        {{- include "etcdd.render" (list . $values.initContainers) | nindent 8 }}
        {{- if $chown }}
        - name: volume-permissions
          {{- include "etcdd.image" . | nindent 10 }}
          {{- $user := int $values.containerSecurityContext.runAsUser }}
          {{- $group := int $values.podSecurityContext.fsGroup }}
          command: [chown, -R, "{{ $user }}:{{ $group }}", /bitnami/etcd]
          securityContext: {runAsUser: 0, runAsNonRoot: false}
          {{- include "etcdd.fields" (list . $values.volumePermissions "resources") | indent 10 }}
          volumeMounts: [{name: data, mountPath: /bitnami/etcd}]
        {{- end }}
      {{- end }}
      containers:
        - name: etcd
          {{- include "etcdd.image" . | nindent 10 }}
          # It refuses Bitnami's unsupported variables, also those of envFrom, and runs the server.
          command: [etcdd-start]
          {{- include "etcdd.securityContext" (list . $values.containerSecurityContext)
              | nindent 10 }}
          env:
            - name: MY_POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: MY_POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            {{- range list "ETCD_INITIAL_CLUSTER" "ETCD_BACKUP_RESTORE_IF_EMPTY" }}
            - name: {{ . }}
              valueFrom:
                configMapKeyRef: {name: {{ include "etcdd.fullname" $ }}-cluster, key: {{ . }}}
            {{- end }}
            - name: ETCD_BACKUP_RESTORE_TIMELINE
              valueFrom:
                configMapKeyRef:
                  name: {{ include "etcdd.fullname" . }}-cluster
                  key: ETCD_BACKUP_RESTORE_TIMELINE
                  optional: true
            {{- if and (include "etcdd.authenticates" .) (not $values.usePasswordFiles) }}
            - name: ETCD_ROOT_PASSWORD
              valueFrom:
                secretKeyRef: {{- include "etcdd.passwordRef" . | nindent 18 }}
            {{- end }}
            {{- range $name, $value := $variables }}
            - name: {{ $name }}
              value: {{ quote $value }}
            {{- end }}
            {{- with $extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          envFrom:
            {{- with $values.extraEnvVarsCM }}
            - configMapRef: {name: {{ include "etcdd.render" (list $ .) | quote }}}
            {{- end }}
            {{- range compact (list $values.extraEnvVarsSecret $values.backup.credentialsSecret) }}
            - secretRef: {name: {{ include "etcdd.render" (list $ .) | quote }}}
            {{- end }}
          ports:
            {{- range $name, $port := $values.containerPorts }}
            - {name: {{ $name }}, containerPort: {{ int $port }}, protocol: TCP}
            {{- end }}
          {{- include "etcdd.probe" (list . "startup" "/livez") | nindent 10 }}
          {{- include "etcdd.probe" (list . "liveness" "/livez") | nindent 10 }}
          {{- include "etcdd.probe" (list . "readiness" "/readyz") | nindent 10 }}
          {{- with $values.lifecycleHooks }}
          lifecycle: {{- include "etcdd.render" (list $ .) | nindent 12 }}
          {{- end }}
          {{- $least := dict "requests" (dict "cpu" "100m" "memory" "256Mi") }}
          resources: {{- $values.resources | default $least | toYaml | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /bitnami/etcd}
            - {name: empty-dir, mountPath: /tmp}
            {{- range $name, $mount := $mounts }}
            - {name: {{ $name }}, mountPath: {{ $mount.folder }}, readOnly: true}
            {{- end }}
            {{- if $values.backup.existingClaim }}
            - {name: backups, mountPath: /backups}
            {{- end }}
            {{- include "etcdd.render" (list . $values.extraVolumeMounts) | nindent 12 }}
        {{- include "etcdd.render" (list . $values.sidecars) | nindent 8 }}
      volumes:
        - {name: empty-dir, emptyDir: {}}
        {{- if not $values.persistence.enabled }}
        - {name: data, emptyDir: {}}
        {{- end }}
        {{- range $name, $mount := $mounts }}
        - name: {{ $name }}
          secret:
            secretName: {{ quote $mount.secret }}
            defaultMode: 288  # 0440
            {{- with $mount.items }}
            items: {{ toJson . }}
            {{- end }}
        {{- end }}
        {{- with $values.backup.existingClaim }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ include "etcdd.render" (list $ .) | quote }}}
        {{- end }}
        {{- include "etcdd.render" (list . $values.extraVolumes) | nindent 8 }}
  {{- with $values.persistentVolumeClaimRetentionPolicy }}
  {{- if .enabled }}
  persistentVolumeClaimRetentionPolicy: {{- omit . "enabled" | toYaml | nindent 4 }}
  {{- end }}
  {{- end }}
  {{- with include "etcdd.claimTemplates" . | trim }}
  volumeClaimTemplates: {{- nindent 4 . }}
  {{- end }}
