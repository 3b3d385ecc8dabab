"""Evicting pods: when the machine runs short, and when a pod exceeds its local storage limits.

`thresholds` decides whether there is pressure, `victims` which pod goes; both are pure.
`eviction_manager` observes and acts. Source: Kubernetes' page "Node-pressure Eviction".
"""
