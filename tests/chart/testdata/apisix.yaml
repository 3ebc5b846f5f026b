# The kinds of values that APISIX's chart gives to its etcd.
enabled: true
image: {registry: docker.io, repository: bitnamilegacy/etcd, tag: latest}
prefix: /apisix
timeout: 30
auth:
  rbac: {create: false, rootPassword: ""}
  tls: {enabled: false, existingSecret: "", certFilename: "", certKeyFilename: "", verify: true, sni: ""}
containerSecurityContext: {enabled: false}
service: {port: 2379}
replicaCount: 3
autoCompactionRetention: 1h
autoCompactionMode: periodic
