"""Changes the number of replicas and nodes of a cluster on one machine, while it serves.

Only the wanted size is recorded (`podling.cluster.state.sizes`). `plan` finds the next step from
that, `cluster.yaml` and Raft's membership, so a change can be interrupted anywhere.

A replica joins Raft before it enters `cluster.yaml`, and leaves Raft before it leaves that file.
So `podling up` starts every voter, and the quorum survives a reboot between any two steps.
"""
