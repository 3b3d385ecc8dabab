"""The audit log: who did what, in kube-apiserver's policy and event formats (audit.k8s.io/v1)."""
