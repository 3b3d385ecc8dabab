# Lets a pod choose its isolation level, as in `runtimeClassName: sandboxed` (docs/reference/pods.md).
apiVersion: node.k8s.io/v1
kind: RuntimeClass
metadata: {name: container}
handler: container
scheduling:
  nodeSelector: {podling.io/isolation: container}
---
apiVersion: node.k8s.io/v1
kind: RuntimeClass
metadata: {name: sandboxed}
handler: sandboxed
---
# Such a pod can read and write the node's files, including the cluster's keys.
apiVersion: node.k8s.io/v1
kind: RuntimeClass
metadata: {name: process}
handler: process
