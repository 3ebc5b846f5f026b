# The names are those of Bitnami's etcd chart. docs/helm.md explains the tasks, and
# docs/reference/chart.md lists Bitnami's values that are refused or have no effect. Labels,
# annotations, the names of existing Secrets and all that is copied into a pod may be templates.

# The number of members, 1 to 9. Change it with `helm upgrade`, never with `kubectl scale`.
replicaCount: 1

image:
  registry: ""
  repository: etcdd
  # Empty: the chart's appVersion.
  tag: ""
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []
  debug: false

# Objects are named RELEASE-etcd, or RELEASE if that contains "etcd".
nameOverride: ""
fullnameOverride: ""
clusterDomain: cluster.local
commonLabels: {}
commonAnnotations: {}
# Whether the selector has the label app.kubernetes.io/component. Bitnami's has it since chart 9.
# null: as in the live StatefulSet, or true if there is none.
componentInSelector: null

initialClusterToken: etcd-cluster-k8s
logLevel: info
# periodic or revision. A retention of 0 keeps all history.
autoCompactionMode: periodic
autoCompactionRetention: 1h
# Every other flag of etcdd, as ETCD_* variables.
extraEnvVars: []
extraEnvVarsCM: ""
extraEnvVarsSecret: ""

auth:
  rbac:
    # Creates the user root and turns authentication on. null: true, unless auth.rbac.enabled, the
    # older name, is false.
    create: null
    # Empty: the password in the live Secret, or a random one. `helm template` needs one of these.
    rootPassword: ""
    existingSecret: ""
    existingSecretPasswordKey: ""
  token:
    enabled: true
    # jwt or simple.
    type: jwt
    signMethod: RS256
    ttl: 10m
    privateKey:
      filename: jwt-token.pem
      # Empty: the key in the live Secret, or a new one. `helm template` needs it.
      existingSecret: ""
  # Mutual TLS between the members, from one secret. It cannot change after the installation.
  peerSecret:
    # null: as in the live release; true with existingSecret; true when `helm install` makes a new
    # cluster without auth.peer.secureTransport and auth.join.existingSecret; otherwise false.
    enabled: null
    # Empty: the secret in the live Secret, or a random one. `helm template` needs it.
    existingSecret: ""
    existingSecretKey: peer-secret
  # An empty member needs this secret to join, if authentication is on or the peer port has TLS.
  # A peer port that has peerSecret or checks client certificates needs none.
  join:
    # Empty: the secret in the live Secret, or a random one. `helm template` needs it.
    existingSecret: ""
    existingSecretKey: join-secret
  client:
    secureTransport: false
    # The certificate is self-signed, or comes from existingSecret, or else from certManager.
    useAutoTLS: false
    existingSecret: ""
    certFilename: cert.pem
    certKeyFilename: key.pem
    # Each of these two makes the port demand a certificate. The CA's file is ca.crt by default.
    enableAuthentication: false
    caFilename: ""
  # As auth.client, instead of peerSecret. secureTransport cannot change after the installation.
  peer:
    secureTransport: false
    useAutoTLS: false
    existingSecret: ""
    certFilename: cert.pem
    certKeyFilename: key.pem
    enableAuthentication: false
    caFilename: ""
# Gives the root password to the member as a file instead of a variable.
usePasswordFiles: false

certManager:
  # name and kind of an issuer that puts ca.crt into its Secrets.
  issuerRef: {}
  duration: ""
  renewBefore: ""
  # More names for the client port's certificate.
  extraDnsNames: []

# Continuous backup (docs/backup.md). Set url or existingClaim.
backup:
  # s3://BUCKET/PREFIX
  url: ""
  # A claim that all members can mount (ReadWriteMany).
  existingClaim: ""
  # A Secret with variables, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  credentialsSecret: ""
  # A Secret with the key that encrypts the archive.
  keySecret: ""
  keySecretKey: backup-key
  retention: 7d
  # If all members are empty, they restore the newest state. Otherwise they wait for an operator.
  # `replicaCount` cannot change while this is on.
  restoreIfEmpty: false
  # With restoreIfEmpty: restores the state at this time, such as "2026-12-26T10:15:00Z".
  restoreTime: ""
  # With restoreIfEmpty: the timeline to restore, as `etcddutl backup list` names it.
  restoreTimeline: ""
  # With restoreIfEmpty: uploads nothing, for a release that rehearses another's restore.
  readOnly: false

persistence:
  enabled: true
  # "-" asks for no class.
  storageClass: ""
  accessModes: [ReadWriteOnce]
  # Three times the quota (2Gi by default) plus 1Gi, at least.
  size: 8Gi
  annotations: {}
  labels: {}
  selector: {}
persistentVolumeClaimRetentionPolicy:
  enabled: false
  whenScaled: Retain
  whenDeleted: Retain
# Changes the volume's owner, for volumes that ignore fsGroup. Its container runs as root, which the
# restricted pod security level forbids.
volumePermissions:
  enabled: false
  resources: {}

# Empty: requests of 100m and 256Mi, and no limit. A member keeps to limits.memory (docs/memory.md).
resources: {}
podSecurityContext:
  enabled: true
  fsGroup: 1001
  runAsUser: 1001
  runAsNonRoot: true
  seccompProfile: {type: RuntimeDefault}
containerSecurityContext:
  enabled: true
  runAsUser: 1001
  runAsGroup: 1001
  runAsNonRoot: true
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
  seccompProfile: {type: RuntimeDefault}

# The metrics port has plain HTTP and is always open: the probes use it.
containerPorts:
  client: 2379
  peer: 2380
  metrics: 9090
startupProbe:
  enabled: true
  periodSeconds: 2
  timeoutSeconds: 5
  failureThreshold: 300
livenessProbe:
  enabled: true
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
readinessProbe:
  enabled: true
  periodSeconds: 5
  timeoutSeconds: 5
  failureThreshold: 3
customStartupProbe: {}
customLivenessProbe: {}
customReadinessProbe: {}
lifecycleHooks: {}
terminationGracePeriodSeconds: 30
# The pause after each pod of a rollout. It must cover the time for which DNS caches an address.
minReadySeconds: 30
updateStrategy:
  type: RollingUpdate

podLabels: {}
podAnnotations: {}
# soft, hard or "". `affinity` replaces the three presets.
podAntiAffinityPreset: soft
podAffinityPreset: ""
nodeAffinityPreset:
  type: ""
  key: ""
  values: []
affinity: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""
runtimeClassName: ""
schedulerName: ""
hostAliases: []
shareProcessNamespace: false
automountServiceAccountToken: false
initContainers: []
sidecars: []
extraVolumes: []
extraVolumeMounts: []
extraVolumeClaimTemplates: []
extraDeploy: []

serviceAccount:
  create: true
  name: ""
  annotations: {}
  labels: {}
  automountServiceAccountToken: false

# For clients. Only the headless Service has the peer port.
service:
  enabled: true
  type: ClusterIP
  ports:
    client: 2379
  nodePorts:
    client: ""
  clientPortNameOverride: ""
  clusterIP: ""
  externalIPs: []
  externalTrafficPolicy: Cluster
  loadBalancerIP: ""
  loadBalancerClass: ""
  loadBalancerSourceRanges: []
  sessionAffinity: None
  sessionAffinityConfig: {}
  extraPorts: []
  annotations: {}
  headless:
    annotations: {}

# With neither number, one member may be unavailable.
pdb:
  create: true
  minAvailable: ""
  maxUnavailable: ""

# Closes the peer port to all but members.
networkPolicy:
  enabled: false
  # false: a client needs the label FULLNAME-client: "true", or the labels below.
  allowExternal: true
  ingressNSMatchLabels: {}
  ingressNSPodMatchLabels: {}
  extraIngress: []
  # false: members reach only DNS, each other and extraEgress.
  allowExternalEgress: true
  extraEgress: []

# The hook that makes the cluster's member list fit replicaCount, before an upgrade or a rollback.
preUpgradeJob:
  enabled: true
  timeoutSeconds: 120
  annotations: {}
  podLabels: {}
  podAnnotations: {}
  resources: {}

metrics:
  # Adds the annotations below to the pods.
  enabled: false
  podAnnotations:
    prometheus.io/scrape: "true"
    prometheus.io/port: "{{ .Values.containerPorts.metrics }}"
  # No effect; annotations written for Bitnami's chart read it.
  useSeparateEndpoint: true
  # For the Prometheus operator; use one of the two. The label `job` is etcd/NAMESPACE/FULLNAME.
  serviceMonitor:
    enabled: false
    namespace: ""
    additionalLabels: {}
    interval: 30s
    scrapeTimeout: ""
    relabelings: []
  podMonitor:
    enabled: false
    namespace: ""
    additionalLabels: {}
    interval: 30s
    scrapeTimeout: ""
    relabelings: []
  # The alerts of docker/monitoring for this release, and yours.
  prometheusRule:
    enabled: false
    namespace: ""
    additionalLabels: {}
    rules: []
  # The dashboard of docker/monitoring, in a ConfigMap for Grafana's sidecar.
  dashboard:
    enabled: false
    namespace: ""
    labels:
      grafana_dashboard: "1"
