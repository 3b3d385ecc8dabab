"""The controls with which tests disturb and observe a cluster, below the path `/podling/v1/`.

    table             every path, and the control that serves it; start here
    faults/           rules that fail requests and disturb watches
    clock/            advancing the cluster's time
    snapshots/        saving and restoring all objects
    activity/         the wait for quiet, and the least roles for a client
    traces/           streams of writes, of their authors, and of Raft
    forks             copies of an in-memory cluster
    simulated_pods    rules for the pods of an in-memory cluster
    fault_watch       carries out the faults of `podling chaos` inside a process
    lagging_informer  delays a node's view of endpoints
    journal           records what a node observes during a drill
    injected_bugs     deliberate bugs of the store, which `podling chaos run` must detect

The API server knows these only as its `control_hooks`.
"""
