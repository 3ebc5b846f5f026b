apiVersion: v2
name: etcdd
description: A cluster of etcdd, the key-value store that speaks etcd's API
type: application
version: 0.1.0
appVersion: 0.1.0
kubeVersion: ">=1.25.0-0"
keywords: [etcd, key-value]
