"""Encryption at rest, in kube-apiserver's configuration format and with its stored bytes."""
