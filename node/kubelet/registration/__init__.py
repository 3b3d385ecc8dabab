"""Maintains the node's Node object and Lease, and reads facts about its machine.

`node_object` is pure. Reports about pods belong in `pods`.
"""
