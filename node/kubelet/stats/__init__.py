"""What the node and its pods use: /stats/summary, /metrics/resource and /metrics/cadvisor.

`stats_provider` measures, on request only; `summary` and `prometheus_text` are pure.
"""
