"""The programs that a cluster's processes run, each assembled from its components.

    replica, store, node, shim     the processes of `podling up`
    machine_agent, hollow_nodes    the processes of clusters with several machines or hollow nodes
    adapters/                      what connects components that do not know each other
    standalone/                    `podling store`, `apiserver`, `kubelet` and `runtime`

Only this package puts different components together. Their logic does not belong here.
"""
