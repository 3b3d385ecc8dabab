"""Dynamic resource allocation (resource.k8s.io): chooses the devices for a ResourceClaim. Pure.

`inventory` reads what drivers publish, `requests` reads what claims ask for, and `allocator`
matches the two on one node. Source: the Kubernetes document "Dynamic Resource Allocation".
"""
