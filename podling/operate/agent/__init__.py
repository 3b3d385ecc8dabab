"""The machine agent: the process `machine`, which runs on each machine of a multi-machine cluster.

It follows the roster, forwards the local API address to a serving replica, admits and removes
machines, rotates certificates, shares images, and reports for `podling status`. Consensus,
scheduling and pods keep working without it.
"""
