apiVersion: v2
name: gossamer
description: An artifact registry with a gossip-clustered mesh of plugins
version: 0.5.0
appVersion: 0.5.0
# For sidecar containers and `preStop.sleep`.
kubeVersion: ">=1.30.0-0"
