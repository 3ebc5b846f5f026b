apiVersion: v2
name: etcdd
description: A cluster of etcdd, the key-value store that speaks etcd's API
type: application
# Both repeat the version of the top CMakeLists.txt; the build fails if they differ.
version: 1.5.0
appVersion: 1.5.0
kubeVersion: ">=1.25.0-0"
keywords: [etcd, key-value]
