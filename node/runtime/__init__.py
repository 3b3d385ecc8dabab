"""The container runtime: runs pods as ordinary processes, behind CRI v1.

It has two processes, so that pods outlive the node process that manages them:

* `shim` owns the container processes. It forks and reaps them, writes their logs, keeps their
  exit codes, and kills them when it dies.
* `cri` implements sandboxes, containers, images and addresses. It runs in the node process, may
  be restarted at any time, and recovers its state from its own records and the shim's.

    CRI client --gRPC--> cri --frames over a socket--> shim --fork, exec--> processes

This package knows nothing of Kubernetes, and never imports `podling.kube` or the kubelet.
"""
