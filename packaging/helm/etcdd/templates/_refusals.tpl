{{/* Each of these prints a line "- VALUE: reason" for each setting that it refuses. */}}

{{/* What Bitnami's chart has and this one lacks. Its defaults pass. */}}
{{- define "etcdd.unsupported" -}}
{{- $values := .Values }}
{{- if ($values.disasterRecovery).enabled }}
- disasterRecovery.enabled: not supported. Set backup.url or backup.existingClaim.
{{- end }}
{{- if ($values.startFromSnapshot).enabled }}
- startFromSnapshot.enabled: not supported. backup.restoreIfEmpty restores from an archive.
{{- end }}
{{- if ($values.defrag).enabled }}
- defrag.enabled: not supported. etcdd needs no defragmentation.
{{- end }}
{{- if ($values.diagnosticMode).enabled }}
- diagnosticMode.enabled: not supported. Use kubectl debug.
{{- end }}
{{- if $values.removeMemberOnContainerTermination }}
- removeMemberOnContainerTermination: not supported. Only a lower replicaCount removes members.
{{- end }}
{{- range list "configuration" "existingConfigmap" "command" "args" }}
{{- if get $values . }}
- {{ . }}: not supported. Give flags as ETCD_* variables in extraEnvVars.
{{- end }}
{{- end }}
{{- if $values.maxProcs }}
- maxProcs: not supported. Set resources.limits.cpu.
{{- end }}
{{- if and (ne ($values.resourcesPreset | default "none") "none") (not $values.resources) }}
- resourcesPreset: not supported. Set resources.
{{- end }}
{{- if ne ($values.podManagementPolicy | default "Parallel") "Parallel" }}
- podManagementPolicy: only Parallel works, because no member is ready without a quorum.
{{- end }}
{{- if and $values.namespaceOverride (ne $values.namespaceOverride .Release.Namespace) }}
- namespaceOverride: not supported. Use helm's --namespace.
{{- end }}
{{- range list "peer" "peerPort" }}
{{- if get $values.service.nodePorts . }}
- service.nodePorts.{{ . }}: not supported. Only the headless Service has the peer port.
{{- end }}
{{- end }}
{{- $hooks := list "lifecycleHooks" "initContainers" "sidecars" "extraDeploy" }}
{{- range concat $hooks (list "customStartupProbe" "customLivenessProbe" "customReadinessProbe") }}
{{- if contains "/opt/bitnami/scripts" (get $values . | toJson) }}
- {{ . }}: the image has no /opt/bitnami/scripts.
{{- end }}
{{- end }}
{{- $image := $values.image }}
{{- if and (eq (base $image.repository) "etcd") (not (contains "etcdd" (toString $image.tag))) }}
- image.repository: {{ $image.repository }} is etcd. Set image.repository and image.tag to etcdd's.
{{- end }}
{{- $own := "NAME|DATA_DIR|CONFIG_FILE|INITIAL_.*|LISTEN_(CLIENT|PEER|METRICS)_URLS" }}
{{- $own = print $own "|ROOT_PASSWORD(_FILE)?|(JOIN|PEER_TLS)_SECRET_FILE" }}
{{- $own = print $own "|BACKUP_RESTORE_(IF_EMPTY|TIMELINE)" }}
{{- $foreign := "CFG_.*|ON_K8S|START_FROM_SNAPSHOT|DISASTER_RECOVERY|FORCE_NEW_CLUSTER" }}
{{- range include "etcdd.render" (list . $values.extraEnvVars) | fromYamlArray }}
{{- if eq .name "ETCD_INITIAL_ELECTION_TICK_ADVANCE" }}
{{- else if regexMatch (printf "^(ETCD_(%s)|MY_POD_(NAME|IP))$" $own) .name }}
- extraEnvVars: the chart sets {{ .name }} from its own values.
{{- else if regexMatch (printf "^ETCD_(%s)$" $foreign) .name }}
- extraEnvVars: {{ .name }} is not supported.
{{- end }}
{{- end }}
{{- end }}

{{/* Values that would have no effect, above all those that promise security. */}}
{{- define "etcdd.contradictions" -}}
{{- $values := .Values }}
{{- $rbac := $values.auth.rbac }}
{{- if not (include "etcdd.authenticates" .) }}
{{- range list "rootPassword" "existingSecret" }}
{{- if get $rbac . }}
- auth.rbac.{{ . }}: authentication would be off. Set auth.rbac.create, or remove this value.
{{- end }}
{{- end }}
{{- if eq (toString $rbac.allowNoneAuthentication) "false" }}
- auth.rbac.allowNoneAuthentication: it is false, but so is auth.rbac.create.
{{- end }}
{{- end }}
{{- range $name := list "client" "peer" }}
{{- $port := get $values.auth $name }}
{{- $tls := include "etcdd.tls" (list $ $name) | fromYaml }}
{{- if and $port.enableAuthentication (not $tls) }}
- auth.{{ $name }}.enableAuthentication: it needs secureTransport without useAutoTLS.
{{- end }}
{{- if and $tls.issued (not $values.certManager.issuerRef) }}
- auth.{{ $name }}.secureTransport: it needs existingSecret, useAutoTLS or certManager.issuerRef.
{{- end }}
{{- if and (get $values $name | default dict).secureTransport (not $port.secureTransport) }}
- {{ $name }}.secureTransport: TLS would be off. Set auth.{{ $name }}.secureTransport.
{{- end }}
{{- end }}
{{- if include "etcdd.peerSecret" . }}
{{- if include "etcdd.tls" (list . "peer") }}
- auth.peer.secureTransport: peers use either certificates or auth.peerSecret, not both.
{{- end }}
{{- else if ($values.auth.peerSecret).existingSecret }}
- auth.peerSecret.existingSecret: it has no effect while auth.peerSecret.enabled is false.
{{- end }}
{{- $token := $values.auth.token }}
{{- if and (include "etcdd.tokenSecret" .) (not $token.privateKey.existingSecret) }}
{{- if not (regexMatch "^([RP]S(256|384|512)|ES256)$" $token.signMethod) }}
- auth.token.signMethod: {{ $token.signMethod }} needs auth.token.privateKey.existingSecret.
{{- end }}
{{- end }}
{{- with $values.backup }}
{{- if and .url .existingClaim }}
- backup.url: set it or backup.existingClaim, not both.
{{- end }}
{{- if and .readOnly (not .restoreIfEmpty) }}
- backup.readOnly: it needs backup.restoreIfEmpty. Keep both on for a rehearsal.
{{- end }}
{{- if and .restoreTime (not .restoreIfEmpty) }}
- backup.restoreTime: it needs backup.restoreIfEmpty. Set it to "" after the restore.
{{- end }}
{{- if and .restoreTime (toDate "2006-01-02T15:04:05Z07:00" (toString .restoreTime)).IsZero }}
- backup.restoreTime: give a time with its zone, such as 2026-12-26T10:15:00Z.
{{- end }}
{{- if and .restoreTimeline (not .restoreIfEmpty) }}
- backup.restoreTimeline: it needs backup.restoreIfEmpty. Set it to "" after the restore.
{{- end }}
{{- range $key := list "restoreIfEmpty" "keySecret" "credentialsSecret" }}
{{- if and (get $values.backup $key) (not (or $values.backup.url $values.backup.existingClaim)) }}
- backup.{{ $key }}: it needs backup.url or backup.existingClaim.
{{- end }}
{{- end }}
{{- end }}
{{- if eq ($values.autoCompactionMode | default "") "revision" }}
{{- if not (regexMatch `^"?[0-9]*"?$` (toJson $values.autoCompactionRetention)) }}
- autoCompactionRetention: the mode revision needs a number of revisions.
{{- end }}
{{- end }}
{{- if and $values.pdb.minAvailable $values.pdb.maxUnavailable }}
- pdb.minAvailable: set it or pdb.maxUnavailable, not both.
{{- end }}
{{- with $values.metrics }}
{{- if and .prometheusRule.enabled (not (or .serviceMonitor.enabled .podMonitor.enabled)) }}
- metrics.prometheusRule.enabled: the alerts need metrics.serviceMonitor or metrics.podMonitor.
{{- end }}
{{- end }}
{{- /* Kubernetes adds 11 characters to the StatefulSet's name in a label of each pod. */}}
{{- if gt (len (include "etcdd.fullname" .)) 52 }}
- fullnameOverride: the name {{ include "etcdd.fullname" . }} has more than 52 characters.
{{- end }}
{{- end }}

{{/* What the live cluster would not survive. */}}
{{- define "etcdd.unsafeUpgrades" -}}
{{- $values := .Values }}
{{- $rbac := $values.auth.rbac }}
{{- $password := include "etcdd.liveSecret" (list . "" "etcd-root-password") }}
{{- if and $password $rbac.rootPassword (not $rbac.existingSecret) }}
{{- if ne $password (b64enc $rbac.rootPassword) }}
- auth.rbac.rootPassword: the Secret {{ include "etcdd.fullname" . }} has another one. A value
  cannot change the password: run `etcdctl user passwd root`, and edit the Secret first.
{{- end }}
{{- end }}
{{- $live := include "etcdd.live" . | fromYaml }}
{{- $stored := include "etcdd.liveSecret" (list . "-peer-secret" "peer-secret") }}
{{- if and (include "etcdd.peerSecret" .) (not $stored) (not ($values.auth.peerSecret).existingSecret) }}
{{- if $live.peerSecret }}
- auth.peerSecret.existingSecret: the members have a peer secret, and a new random one would not
  fit. Name a Secret that holds it. A running pod has it in /etc/etcdd/peer.
{{- else if and (not $live) (include "etcdd.hasClaims" .) }}
- auth.peerSecret.enabled: the volumes exist, and their peer URLs cannot change. Set it to false. If
  they are empty or had a peer secret, set auth.peerSecret.existingSecret instead.
{{- end }}
{{- end }}
{{- with $live }}
{{- $resizes := ne (int .replicas) (int $values.replicaCount) }}
{{- if .removesMembers }}
- removeMemberOnContainerTermination: the live pods remove their member when they stop. First
  upgrade Bitnami's chart with this value false, and wait until its rollout has ended.
{{- else if and .foreign .rolling }}
- the live StatefulSet is in a rollout. Wait until it has ended.
{{- end }}
{{- if not .parallel }}
- podManagementPolicy: the live StatefulSet is not Parallel, and the field cannot change. First run
  `kubectl delete statefulset {{ include "etcdd.fullname" $ }} --cascade=orphan`, and set
  componentInSelector to {{ hasKey .selector "app.kubernetes.io/component" }}.
{{- end }}
{{- if ne .peerUrl (include "etcdd.podUrl" (list $ "peer" "$(MY_POD_NAME)")) }}
- auth.peer.secureTransport, containerPorts.peer, clusterDomain: the peer URLs cannot change. The
  live ones are {{ .peerUrl }}. auth.peerSecret changes them too. To correct an installation that
  never ran, uninstall it first.
{{- else if ne .peerSecret (not (empty (include "etcdd.peerSecret" $))) }}
{{- if not (and .peerAutoTls $values.auth.peer.secureTransport $values.auth.peer.useAutoTLS) }}
- auth.peerSecret: old and new pods would refuse each other. It can change only while the peers
  have auth.peer.useAutoTLS.
{{- end }}
{{- else if and .rolling .peerSecret .peerAutoTls (not $values.auth.peer.secureTransport) }}
- auth.peer.secureTransport: some pods may lack the peer secret. Wait until the rollout has ended.
{{- end }}
{{- /* Kubernetes would refuse these too, but only after the Job has resized the cluster. */}}
{{- if and .omitsStrategy (eq (toString ($values.updateStrategy).type) "OnDelete") }}
- updateStrategy.type: Helm cannot remove the partition that Kubernetes has set. First upgrade with
  `--set updateStrategy.rollingUpdate.partition=0`, and then with OnDelete and without that value.
{{- end }}
{{- $claims := include "etcdd.claimTemplates" $ | fromYamlArray }}
{{- $settings := include "etcdd.claimSettings" $claims }}
{{- if or (ne (include "etcdd.claimSizes" .claimTemplates) (include "etcdd.claimSizes" $claims))
    (and $resizes (ne (include "etcdd.claimSettings" .claimTemplates) $settings)) }}
- persistence, extraVolumeClaimTemplates: a StatefulSet's claim templates cannot change. For another
  persistence.size, expand each claim, run
  `kubectl delete statefulset {{ include "etcdd.fullname" $ }} --cascade=orphan`, and upgrade again.
{{- end }}
{{- if and $resizes (ne (toYaml .selector) (include "etcdd.selector" $)) }}
- nameOverride, podLabels, commonLabels, componentInSelector: the selector cannot change.
{{- end }}
{{- with $stale := and $resizes .claimsBeforeRestore }}
{{- range until (int $values.replicaCount) }}
{{- if has (include "etcdd.liveClaim" (list $ .)) (splitList "," $stale) }}
- replicaCount: a member cannot join with data from before the restore. Copy that data if you need
  it, and run `kubectl delete pvc data-{{ include "etcdd.fullname" $ }}-{{ . }}`.
{{- end }}
{{- end }}
{{- end }}
{{- if and .hasPassword (include "etcdd.authenticates" $) }}
{{- if not (or $password $rbac.rootPassword $rbac.existingSecret) }}
- auth.rbac.existingSecret: the cluster has a root password, and a new random one would not fit.
  Name the Secret that holds it.
{{- end }}
{{- end }}
{{- /* A StatefulSet that was scaled to 0 still has all its members. */}}
{{- if and $resizes (int .replicas) }}
{{- if .foreign }}
- replicaCount: keep it at {{ .replicas }} until all members run etcdd.
{{- else if $values.backup.restoreIfEmpty }}
- replicaCount: keep it at {{ .replicas }} while backup.restoreIfEmpty is on.
{{- else if not $values.preUpgradeJob.enabled }}
- replicaCount: keep it at {{ .replicas }} while preUpgradeJob.enabled is off.
{{- else if include "etcdd.clientPortChanges" $ }}
- replicaCount: change it and the client port or its TLS in separate upgrades.
{{- end }}
{{- end }}
{{- end }}
{{- end }}
