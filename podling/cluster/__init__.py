"""What describes a cluster on this machine, and the clients that read it.

    config/      the table of settings, and the checks of flags and configuration files
    state/       the files that record a cluster's processes, its clock and its faults
    network/     the choice of addresses and ports, and the private network
    clients/     blocking clients of the cluster's HTTPS endpoints
    machines/    the list of machines, and the messages between them
    identity/    certificates, keys, kubeconfigs and logins

The modules beside these folders are public, such as `layout` and `cluster_spec`, or serve several
of them. `podling.launcher` starts and stops the processes.
"""
