"""Parses the selection of controllers to run, like kube-controller-manager's `--controllers`. Pure.

The command line imports this file, so it imports no controller.
"""

ALL = "*"
SERVICE_ACCOUNT = "serviceaccount-controller"

NAMES = {
    "bootstrap-signer-controller": "bootstrapsigner",
    "certificatesigningrequest-signing-controller": "csrsigning",
    "cloud-node-controller": "cloud-node",
    "clusterrole-aggregation-controller": "clusterrole-aggregation",
    "cronjob-controller": "cronjob",
    "daemonset-controller": "daemonset",
    "deployment-controller": "deployment",
    "disruption-controller": "disruption",
    "endpoints-controller": "endpoint",
    "endpointslice-controller": "endpointslice",
    "endpointslice-mirroring-controller": "endpointslicemirroring",
    "ephemeral-volume-controller": "ephemeral-volume",
    "garbage-collector-controller": "garbagecollector",
    "horizontal-pod-autoscaler-controller": "horizontalpodautoscaling",
    "job-controller": "job",
    "namespace-controller": "namespace",
    "node-lifecycle-controller": "nodelifecycle",
    "persistentvolume-attach-detach-controller": "attachdetach",
    "persistentvolume-binder-controller": "persistentvolume-binder",
    "persistentvolume-expander-controller": "persistentvolume-expander",
    "persistentvolume-protection-controller": "pv-protection",
    "persistentvolumeclaim-protection-controller": "pvc-protection",
    "pod-garbage-collector-controller": "podgc",
    "replicaset-controller": "replicaset",
    "replicationcontroller-controller": "replicationcontroller",
    "resourceclaim-controller": "resource-claim-controller",
    "resourcequota-controller": "resourcequota",
    "service-cidr-controller": "service-cidr-controller",
    "service-lb-controller": "service",
    SERVICE_ACCOUNT: "serviceaccount",
    "serviceaccount-token-controller": "serviceaccount-token",
    "statefulset-controller": "statefulset",
    "storage-version-migrator-controller": "storage-version-migrator-controller",
    "taint-eviction-controller": "taint-eviction",
    "volumeattributesclass-protection-controller": "volumeattributesclass-protection",
}
"""Maps each controller's name to its alias."""


def enabled(selection: str) -> frozenset[str]:
    """The names of the controllers that a selection such as `*,-deployment` enables.

    `*` stands for all that are not named; of two items about one controller the first counts. An
    empty selection enables none. Raises ValueError for an unknown name.
    """
    items = [item.strip() for item in selection.split(",")]
    aliases = {alias: name for name, alias in NAMES.items()}
    chosen: dict[str, bool] = {}
    for item in items:
        given = item.removeprefix("-")
        name = aliases.get(given, given)
        if name in NAMES:
            chosen.setdefault(name, given == item)
        elif item not in (ALL, ""):
            known = ", ".join(sorted(aliases))
            raise ValueError(f'"{item}" is not in the list of known controllers: {known}')
    return frozenset(name for name in NAMES if chosen.get(name, ALL in items))
