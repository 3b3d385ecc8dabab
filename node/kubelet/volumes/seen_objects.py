"""Remembers the last state of the objects that containers need to restart. Pure.

Some of them are Secrets, so they stay in memory, and only while a pod of the node needs them.
"""

from collections import Counter

from podling.kube.objects.meta import Object

#: Kind, namespace and name; without a name, all objects of the kind.
Key = tuple[str, str, str]


class SeenObjects:
    """The result of the last read of each key that a pod holds."""

    def __init__(self) -> None:
        self._held: dict[str, set[Key]] = {}
        self._holders = Counter[Key]()
        self._objects: dict[Key, list[Object]] = {}

    def hold(self, uid: str, key: Key) -> None:
        """Remember what is read for a key from now on, until the pod `uid` is released."""
        held = self._held.setdefault(uid, set())
        if key not in held:
            held.add(key)
            self._holders[key] += 1

    def release(self, uid: str) -> None:
        for key in self._held.pop(uid, ()):
            self._holders[key] -= 1
            if not self._holders[key]:
                del self._holders[key]
                self._objects.pop(key, None)

    def record(self, key: Key, objects: list[Object]) -> None:
        if key in self._holders:
            self._objects[key] = objects

    def get(self, key: Key) -> list[Object] | None:
        """Return the objects, which are none if they were absent, or None if nothing is known."""
        return self._objects.get(key)
