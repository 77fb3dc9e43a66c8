apiVersion: v2
name: weir
description: Redis Streams, replicated with Raft
type: application
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.29.0-0"
