"""The programs that a cluster's processes run, each assembled from its components.

    fork_server/    imports the other programs, and forks their processes
    replica/        an API server with the scheduler and the controllers
    store/          one Raft member
    node/           a node process, its shim, and the process of all hollow nodes
    machine/        the machine agent of a cluster of several machines
    network/        the processes of a private network without root, and of link faults
    in_memory/      a whole cluster in one process
    standalone/     `podling store`, `apiserver`, `kubelet`, `runtime` and `envtest`
    adapters/       what several of these programs use to connect their components

Besides assembly, a program has only its settings, and the adapters that connect its components to
each other and to the launcher. The logic of a component does not belong here.
"""
