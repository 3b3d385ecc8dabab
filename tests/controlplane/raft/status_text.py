"""A member's status as text, for scenario files and failure messages."""

from podling.controlplane.raft.rawnode import RawNode
from podling.controlplane.raft.state import Role


def describe_status(node: RawNode) -> str:
    """Describe a member in one line, plus one line for each follower if it is the leader."""
    raft = node.raft
    lines = [
        f"{raft.id}: {raft.role.value} term={raft.term} vote={raft.vote} leader={raft.leader} "
        f"applied={raft.log.applied} committed={raft.log.committed} stable={raft.log.stable} "
        f"last={raft.log.last_term}/{raft.log.last_index}"
    ]
    if raft.role is Role.LEADER:
        lines += [_progress(node, peer) for peer in raft.peers]
    return "\n".join(lines)


def _progress(node: RawNode, peer: int) -> str:
    item = node.raft.progress[peer]
    words = [f"  {peer}: {item.state.value} match={item.match_index} next={item.next_index}"]
    if item.window:
        words.append(f"inflight={len(item.window)}")
    if item.snapshot_index:
        words.append(f"snapshot={item.snapshot_index}")
    words += ["paused"] if item.paused else []
    words += [] if item.active else ["inactive"]
    return " ".join(words)
