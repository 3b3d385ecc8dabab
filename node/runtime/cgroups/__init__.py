"""Control groups: limits, statistics, and killing every process of a container.

    NODE/                    created by the shim where `delegation` allows, removed when it ends
    NODE/pod-SANDBOX/        the pod's CPU weight, PID limit and pod-level limits
    NODE/pod-SANDBOX/ID/     one container, with the commands that are executed in it

`cgroup` does the I/O; `v1` and `v2` know the kernel's two sets of files, and are pure. Both the
shim and the CRI server use this package, so it imports neither of them, nor gRPC or protobuf.
"""
