"""Assigns pods to nodes: snapshot, filter, score, pick, assume, bind.

What decides is pure: it is given what changed and what time it is, and returns what is to be done.
`plugins` has a file for each point of view on a node, `profiles` says which of them count for whom,
`decide` and `preemption` ask them, `queueing_hints` and `pending` say whose turn it is. `scheduler`
follows the API server, and `binder` and `preemptor` write to it. `configuration` reads profiles
from a file, `devices` allocates for ResourceClaims. Nothing here knows how pods are run.
"""
