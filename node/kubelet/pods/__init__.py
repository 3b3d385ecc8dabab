"""The pod workers: one per pod, which observes, lets `planning` decide, and carries that out.

`pod_workers` starts and notifies the workers, `pod_actions` makes the calls, `pod_volumes`
maintains the volumes, and `status_manager` reports. `static_pods` is a second source of pods beside
the API. Decisions that need no I/O belong in `planning`.
"""
