apiVersion: v2
name: martlet
description: A Redis-compatible data store, replicated with Raft
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.30.0-0"
