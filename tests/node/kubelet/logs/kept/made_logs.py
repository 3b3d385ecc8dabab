"""Writes CRI log files, and reads what a node has kept of them."""

import msgspec

from podling.kube.objects import kept_logs
from podling.kube.objects.kept_logs import Line, Position, Request
from podling.node.kubelet.logs.kept.reading import Reading
from podling.node.kubelet.logs.kept.shelf import Origin, Shelf

START = 1_800_000_000


def record(second, text, tag="F", stream="stdout"):
    text = text.encode() if isinstance(text, str) else text
    return f"{kept_logs.stamp(START + second)} {stream} {tag} ".encode() + text + b"\n"


def append(path, *records):
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("ab") as file:
        file.writelines(records)


class Kept:
    def __init__(self, folder):
        self.folder, self.shelf, self.newest = folder, Shelf(folder / "kept"), 0
        self.position = None

    def add(self, *records, service="web", is_deleted=True):
        self.newest += 1
        append(path := self.folder / f"{self.newest}.log", *records)
        self.shelf.link(path, self.newest, Origin(service, f"{service}-{self.newest}"))
        if is_deleted:
            path.unlink()
        return path

    def texts(self, **request):
        answer = b"".join(Reading(self.shelf, Request("k", **request), "n", self.newest).pieces())
        _, *lines, position = filter(None, answer.split(b"\n"))
        self.position = msgspec.json.decode(position, type=Position)
        return [msgspec.json.decode(each, type=Line).text for each in lines]
