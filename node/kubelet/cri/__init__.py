"""The kubelet's side of CRI: calls to the runtime, its events, and a cache of its state.

`cri_values` and `runtime_cache` are pure. No module above this package handles a protobuf message
about a pod's state.
"""
