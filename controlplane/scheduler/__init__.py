"""The scheduler, which assigns pods to nodes: snapshot, filter, score, pick, assume, bind.

The decision logic is pure: it is given the changes and the time, and returns the actions to take.
`plugins` has a file for each plugin, `profiles` says which plugins run for each scheduler name, and
`decide` and `preemption` call them. `queueing_hints` and `pending` choose the next pod. `scheduler`
watches the API server, and `binder` and `preemptor` write to it. `configuration` reads profiles
from a file, and `devices` allocates for ResourceClaims. Nothing here knows how pods are run.
"""
