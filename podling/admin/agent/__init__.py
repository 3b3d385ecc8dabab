"""The agent of a machine: the process `machine`, on each machine of a cluster that has several.

It follows the roster and forwards the local API address to a replica that serves, admits and
removes machines, rotates certificates, and reports for `podling status`. Consensus, scheduling and
pods go on without it.
"""
