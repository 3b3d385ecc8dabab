"""The clusters, namespaces and operators that the pytest plugin gives to tests.

`podling explore` and `podling preview` build on it, and tests in other frameworks may use it too.
The classes below can be imported from here, to annotate fixtures or to catch errors.
"""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from podling.judging.commands import CommandError
    from podling.testing.cluster import (
        ClusterFork,
        ClusterNamespace,
        KubectlError,
        ManifestError,
        TestCluster,
        UnknownKind,
        WaitError,
    )
    from podling.testing.clusters import Clusters
    from podling.testing.operators import Operator, OperatorError

__all__ = [
    "ClusterFork",
    "ClusterNamespace",
    "Clusters",
    "CommandError",
    "KubectlError",
    "ManifestError",
    "Operator",
    "OperatorError",
    "TestCluster",
    "UnknownKind",
    "WaitError",
]


def __getattr__(name: str) -> object:
    """Import them on first use, since commands need only single modules of this package."""
    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from podling.testing import cluster, clusters, operators

    return (vars(cluster) | vars(clusters) | vars(operators))[name]
