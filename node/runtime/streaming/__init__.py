"""CRI's streaming server, which connects clients to processes and ports: exec, attach,
port-forward.

This package implements the protocols that kubelets and their clients use with a runtime's streaming
URL. Containers belong to `node/runtime/cri`, and authorization to the kubelet.
"""
