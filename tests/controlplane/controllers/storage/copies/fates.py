"""What the sweeper does with the one copy or directory on node-b."""

from podling.controlplane.controllers.storage.copies import leftovers


def fate(disk, volume):
    found = [
        *leftovers.find("node-b", disk, {"v": volume} if volume else {}, 7, ["node-a", "node-b"])
    ]
    return "stays" if not found else "set aside" if found[0].sets_aside else "deleted"
