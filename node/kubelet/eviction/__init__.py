"""Evicts pods under node pressure, and when they exceed their local storage limits.

`planning.eviction_thresholds` detects pressure and `victims` picks the pod; both are pure.
`eviction_manager` observes and acts. Source: the Kubernetes page "Node-pressure Eviction".
"""
