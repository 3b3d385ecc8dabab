"""The official Kubernetes conformance tests, rewritten in Python, for any cluster.

There is one directory per SIG and one test per upstream test, marked with the upstream name. The
modules next to them are shared helpers. The tests access a cluster only through its kubeconfig.
"""
