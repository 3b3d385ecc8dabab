"""The aggregation layer: serves the API groups that APIService objects assign to other servers.

Every API server checks those servers and forwards requests to them on its own. Merging their
discovery and OpenAPI documents belongs in `discovery`. Source: k8s.io/kube-aggregator.
"""
