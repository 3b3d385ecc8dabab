"""Deterministic simulation: the real components on virtual time, with faults chosen by a seed.

    store/       simulates a replicated store, with its disks and network
    cluster/     simulates API servers, the scheduler, controllers and kubelets
    databases/   simulates the roles of a primary and its standby
    checkers/    judges recorded histories of the store, also for `podling chaos`
    event_loop   runs many simulated processes in one, on virtual time
    api_server   is the real API server without sockets; `api_link` is a faulty connection to it
    traces       records the events of a run

The package is shipped for `podling simulate`. The processes of a real cluster do not use it.
"""
