"""The programs that controller-runtime's envtest starts in place of etcd and kube-apiserver."""
