"""Control groups: limits, statistics, and killing every process of a container.

    NODE/                    made by the shim where `delegation` finds room, removed when it ends
    NODE/pod-SANDBOX/        the pod's CPU weight, its pids limit, pod-level limits
    NODE/pod-SANDBOX/ID/     one container, with the commands that are executed in it

`cgroup` does the I/O; `v1` and `v2` know the kernel's two sets of files, and are pure. Used by both
the shim and the CRI server. Must not: import either of them, gRPC or protobuf.
"""
