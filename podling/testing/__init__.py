"""The public names of the clusters, namespaces and operators that tests use.

The classes below can be imported from here, to annotate fixtures or to catch errors. The code is in
`podling.tools`. Each module here names its contents for type checkers, and then puts that code's
module in its own place, so that patching it by one path affects the other.
"""

from typing import TYPE_CHECKING

from podling.compat import old_names

if TYPE_CHECKING:
    from podling.tools.harness.cluster import (
        ClusterFork,
        ClusterNamespace,
        KubectlError,
        ManifestError,
        TestCluster,
        UnknownKind,
        WaitError,
    )
    from podling.tools.harness.clusters import Clusters
    from podling.tools.harness.operators import Operator, OperatorError
    from podling.tools.judging.commands import CommandError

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


if not TYPE_CHECKING:  # Type checkers would otherwise accept any name.

    def __getattr__(name: str) -> object:
        """Import them on first use, since commands need only single modules of this package."""
        if name in __all__:
            from podling.tools.harness import cluster, clusters, operators

            return (vars(cluster) | vars(clusters) | vars(operators))[name]
        return old_names.submodule(__name__, name)
