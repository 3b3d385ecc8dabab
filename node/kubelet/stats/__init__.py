"""The resource usage of the node and its pods: /stats/summary and the /metrics paths.

`stats_provider` measures, only on request. `summary` and `prometheus_text` are pure.
"""
