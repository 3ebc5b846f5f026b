# Sets what the defaults leave out, so that each branch of the templates is decoded.
replicaCount: 5
global: {imageRegistry: registry.example.com, imagePullSecrets: [pull], defaultStorageClass: fast}
image: {digest: "sha256:0123", pullSecrets: [{name: pull-too}]}
commonLabels: {team: "{{ .Release.Name }}"}
commonAnnotations: {owner: storage}
usePasswordFiles: true
autoCompactionMode: revision
autoCompactionRetention: 1000000
extraEnvVars:
  - {name: ETCD_LOG_LEVEL, value: warn}
extraEnvVarsCM: more
extraEnvVarsSecret: "{{ .Release.Name }}-more"
auth:
  rbac: {existingSecret: root, existingSecretPasswordKey: word}
  token: {privateKey: {existingSecret: token}}
  join: {existingSecret: join}
  client: {secureTransport: true, enableAuthentication: true}
  peer: {secureTransport: true, enableAuthentication: true, existingSecret: peers}
certManager:
  issuerRef: {name: ca, kind: Issuer}
  duration: 2160h
  extraDnsNames: [etcd.example.com]
backup: {url: "s3://bucket/etcd?region=eu-1", credentialsSecret: s3, keySecret: archive}
persistence:
  annotations: {a: b}
  labels: {c: d}
  selector: {matchLabels: {e: f}}
persistentVolumeClaimRetentionPolicy: {enabled: true, whenScaled: Delete}
resources: {limits: {memory: 1Gi}}
resourcesPreset: micro
customLivenessProbe: {tcpSocket: {port: metrics}}
lifecycleHooks: {preStop: {exec: {command: [sleep, "5"]}}}
podAnnotations: {g: h}
podAffinityPreset: soft
nodeAffinityPreset: {type: hard, key: disk, values: [ssd]}
nodeSelector: {role: storage}
tolerations: [{key: storage, operator: Exists}]
topologySpreadConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule}]
priorityClassName: high
runtimeClassName: runc
schedulerName: other
hostAliases: [{ip: 192.0.2.1, hostnames: [s3]}]
initContainers:
  - &restricted
    name: first
    image: other
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
sidecars:
  - {<<: *restricted, name: beside}
extraVolumes: [{name: scratch, emptyDir: {}}]
extraVolumeMounts: [{name: scratch, mountPath: /scratch}, {name: wal, mountPath: /wal}]
extraVolumeClaimTemplates:
  - metadata: {name: wal}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
extraDeploy:
  - {apiVersion: v1, kind: ConfigMap, metadata: {name: more, labels: {}}}
serviceAccount: {name: member, annotations: {role: backup}}
service:
  type: LoadBalancer
  ports: {client: 12379}
  nodePorts: {client: 31379}
  loadBalancerIP: 192.0.2.2
  loadBalancerSourceRanges: [192.0.2.0/24]
  extraPorts: [{name: other, port: 1}]
  annotations: {i: j}
  headless: {annotations: {k: l}}
pdb: {minAvailable: 51%}
networkPolicy:
  enabled: true
  allowExternal: false
  ingressNSMatchLabels: {m: "n"}
  allowExternalEgress: false
  extraIngress: [{ports: [{port: 1}]}]
  extraEgress: [{ports: [{port: 443}]}]
preUpgradeJob:
  podLabels: {sidecar.istio.io/inject: "false"}
  podAnnotations: {o: p}
metrics:
  enabled: true
  serviceMonitor: {enabled: true, additionalLabels: {release: prometheus}, scrapeTimeout: 5s}
  podMonitor: {enabled: true, relabelings: [{action: labeldrop, regex: pod}]}
  prometheusRule:
    enabled: true
    rules: [{alert: Mine, expr: up == 2}]
  dashboard: {enabled: true, namespace: grafana}
