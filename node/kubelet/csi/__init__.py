"""Has CSI drivers mount the volumes of pods.

`gate` is all that a node without a driver loads. It loads `node_csi`, which connects the rest:

    registry        finds drivers by their sockets, and reports them through `node_report`
    publication     collects what the calls for one volume of one pod need
    node_volumes    knows which pods use which `node_volume`, whose calls never overlap
    records         remembers on disk what may be mounted, before a driver is asked to mount it

`specs`, `requests`, `driver_info`, `expansion` and `node_fields` make the decisions, and are pure.
Source: the CSI specification, version 1, and the Kubernetes CSI developer documentation.

A call to a driver can time out, fail halfway or outlive the kubelet, so a recorded path is
forgotten only after `rmdir` has removed it, which can never delete data. Each volume and each pod
has its own task, so a driver that hangs holds nothing that another pod needs. Paths are translated
because a mount namespace for each node would hide the mounts from `podling down`. A node may not
watch its claims, so it polls those whose driver can expand volumes.
"""
