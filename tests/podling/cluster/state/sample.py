"""The stored description of a small cluster."""

from podling.cluster.state.cluster_file import Cluster, NodeEntry, ReplicaEntry

CLUSTER = Cluster(
    version=1,
    cluster_id=7,
    network="127.23.0.0/16",
    api_address="127.23.0.1",
    api_port=6443,
    dns_address="127.23.0.10",
    timings="local",
    replicas=(ReplicaEntry("replica-1", 11, "127.23.255.1", 6443, 2380, 6444),),
    nodes=(NodeEntry("node-1", "127.23.254.1", 10250, 53),),
)
