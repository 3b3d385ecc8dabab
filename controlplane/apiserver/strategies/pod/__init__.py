"""Pod, and the pod template of workloads: defaults, validation, warnings, subresources."""
