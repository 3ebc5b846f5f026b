# The kinds of values that Mayastor's chart gives to its etcd.
enabled: true
externalUrl: ""
localpvScConfig: {enabled: true, name: mayastor-etcd-localpv}
podLabels: {app: etcd, openebs.io/logging: "true"}
replicaCount: 3
clusterDomain: cluster.local
client: {secureTransport: false}
peer: {secureTransport: false}
persistence: {enabled: true, storageClass: "", size: 2Gi, reclaimPolicy: Delete}
removeMemberOnContainerTermination: false
autoCompactionMode: revision
autoCompactionRetention: 100
extraEnvVars:
  - {name: ETCD_QUOTA_BACKEND_BYTES, value: "8589934592"}
auth:
  token: {enabled: false}
  rbac: {create: false, enabled: false, allowNoneAuthentication: true}
volumePermissions:
  enabled: true
  image: {registry: docker.io, repository: openebs/alpine-bash, pullSecrets: []}
debug: false
initialClusterState: new
podAntiAffinityPreset: hard
nodeSelector: {}
tolerations: []
priorityClassName: ""
preUpgradeJob:
  annotations: {helm.sh/hook-delete-policy: "hook-succeeded,before-hook-creation"}
service:
  type: ClusterIP
  port: 2379
  nodePorts: {clientPort: 31379, peerPort: ""}
