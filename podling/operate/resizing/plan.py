"""Decides the next step of a change of size. Pure."""

from collections.abc import Mapping
from enum import Enum, auto
from typing import NamedTuple

from podling.cluster.state import sizes
from podling.cluster.state.cluster_file import REPLICA_NAMES, Cluster
from podling.cluster.state.sizes import Size


class Action(Enum):
    ADD_REPLICA = auto()
    AWAIT_VOTE = auto()
    REMOVE_REPLICA = auto()
    ADD_NODES = auto()
    REMOVE_NODES = auto()


class Step(NamedTuple):
    action: Action
    names: tuple[str, ...] = ()
    """Those that leave, or the learner."""


def strangers(cluster: Cluster, votes: Mapping[str, bool]) -> list[str]:
    """Return the members that neither the settings nor a change of size account for.

    No step may be taken while there is one, because it could delete the data of a voter.
    """
    listed = {replica.name for replica in cluster.replicas}
    return [n for n in votes if n not in listed and (votes[n] or n not in REPLICA_NAMES)]


def loose_end(cluster: Cluster, votes: Mapping[str, bool]) -> Step | None:
    """Return the step that completes a replica's arrival or departure.

    `votes` says of each member of Raft whether it is a voter.
    """
    listed = [replica.name for replica in cluster.replicas]
    for name in listed:
        if name not in votes:
            return Step(Action.REMOVE_REPLICA, (name,))
    for name, is_voter in votes.items():
        if not is_voter:
            # A learner that is not listed has never run. It joins anew if it is still wanted.
            return Step(Action.AWAIT_VOTE if name in listed else Action.REMOVE_REPLICA, (name,))
    return None


def next_step(cluster: Cluster, votes: Mapping[str, bool], wanted: Size) -> Step | None:
    """Return the next step, or None if the cluster has the wanted size.

    Nodes go first, because only their departure can be refused. Replicas change one at a time.
    """
    now = Size.of(cluster)
    if step := loose_end(cluster, votes):
        return step
    if leaving := sizes.leaving_nodes(cluster, wanted):
        return Step(Action.REMOVE_NODES, tuple(leaving))
    if now.replicas < wanted.replicas:
        return Step(Action.ADD_REPLICA)
    if now.replicas > wanted.replicas:
        return Step(Action.REMOVE_REPLICA, (cluster.replicas[-1].name,))
    return Step(Action.ADD_NODES) if now.nodes < wanted.nodes else None
