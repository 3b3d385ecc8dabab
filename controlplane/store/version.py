"""The etcd version that the store reports to clients, whose API and guarantees it implements.

kube-apiserver relies on progress requests from 3.5.13 on.
"""

VERSION = "3.6.0"
STORAGE_VERSION = "3.6.0"
