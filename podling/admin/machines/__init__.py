"""One cluster over several machines (`docs/guide/machines.md`).

Each machine has a folder, a fork server and a `cluster.yaml` of its own, which lists only its own
replica and node. What the machines know of each other is the `roster`.

The modules here are the command line's, and block; `agent` is the process on each machine.
"""
