"""Clusters that span several machines (`docs/guide/machines.md`).

Each machine has its own directory, fork server and `cluster.yaml`, which lists only its own replica
and node. The machines know about each other through `podling.cluster.machines.roster`.

The modules here serve the command line and are blocking. The process on each machine is in
`podling.operate.agent`.
"""
