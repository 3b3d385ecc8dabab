"""The stored state of a new member."""

from podling.controlplane.raft.messages import SnapshotMeta
from podling.controlplane.raft.quorum import Configuration
from podling.controlplane.raft.storage import StoredState


def first_start(configuration: Configuration) -> StoredState:
    """The state of a member that never ran, in a cluster of these members."""
    return StoredState(snapshot=SnapshotMeta(configuration=configuration))
