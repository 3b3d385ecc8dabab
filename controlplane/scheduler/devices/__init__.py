"""Dynamic resource allocation (resource.k8s.io): which devices a ResourceClaim gets. Pure.

`inventory` reads what drivers publish, `requests` what claims ask for, and `allocator` brings the
two together on one node. Source: the Kubernetes document "Dynamic Resource Allocation".
"""
