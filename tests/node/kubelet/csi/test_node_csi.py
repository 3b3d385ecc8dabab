"""Whatever happens to pods, the driver and the kubelet, calls are in order and nothing is left."""

import asyncio
from random import Random

import pytest
from grpc import StatusCode

from podling.kube import kinds
from tests.node.kubelet.builders import container_spec, pod
from tests.node.kubelet.csi.storage_node import DRIVER, PUBLISH, STAGE, UNPUBLISH, UNSTAGE

CLAIMS = {"a": "a", "b": "b", "twin": "b"}
"""The handle of each claim's volume."""
CALLS = (STAGE, PUBLISH, UNPUBLISH, UNSTAGE)
CODES = (StatusCode.INTERNAL, StatusCode.UNAVAILABLE, StatusCode.CANCELLED, StatusCode.ABORTED)


class Mishaps:
    def __init__(self, node, driver, rng):
        self._node, self._driver, self._rng = node, driver, rng
        self._created = 0
        self.pods = []

    async def step(self):
        actions = {
            self._create: 6, self._delete: 5, self._fail: 4, self._hang: 1, self._heal: 2,
            self._restart_driver: 1, self._node.restart_kubelet: 1, self._reboot: 1,
        }  # fmt: skip
        await self._rng.choices(list(actions), list(actions.values()))[0]()
        # The next step meets the kubelet at any stage of its work.
        for _ in range(self._rng.choice((0, 10, 100, 400))):
            await asyncio.sleep(0)

    async def _create(self):
        self._created += 1
        sources = {name: {"persistentVolumeClaim": {"claimName": name}} for name in CLAIMS}
        sources["inline"] = {"csi": {"driver": DRIVER}}
        names = self._rng.sample(list(sources), self._rng.randint(1, 3))
        mounts = [{"name": name, "mountPath": f"/{name}"} for name in names]
        volumes = [{"name": name, **sources[name]} for name in names]
        self.pods.append(f"pod-{self._created}")
        spec = container_spec(volumeMounts=mounts)
        await self._node.create(pod(name=self.pods[-1], container=spec, volumes=volumes))

    async def _delete(self):
        if self.pods:
            name = self.pods.pop(self._rng.randrange(len(self.pods)))
            await self._node.delete(name, grace_period_seconds=self._rng.choice((0, 1)))

    async def _fail(self):
        method, code = self._rng.choice(CALLS), self._rng.choice(CODES)
        self._driver.fail(method, code=code, after=self._rng.random() < 0.5)

    async def _hang(self):
        self._driver.hang(self._rng.choice(CALLS), self._rng.choice("ab"))

    async def _heal(self):
        self._driver.release(self._rng.choice(CALLS))

    async def _restart_driver(self):
        await self._driver.stop()
        await self._driver.start()

    async def _reboot(self):
        await self._node.stop_kubelet()
        await self._driver.stop()
        self._driver.reboot()
        for name in self.pods:
            if self._node.runtime.running(name):
                self._node.runtime.lose_sandbox(name)
        await self._node.ready()
        await self._driver.start()


@pytest.mark.ci
@pytest.mark.parametrize(
    ("seed", "steps"),
    [(0, 12), *(pytest.param(seed, 50, marks=pytest.mark.release) for seed in range(1, 7))],
)
async def test_random_mishaps_break_no_rule_and_leave_nothing(node, seed, steps):
    modes = ["Persistent", "Ephemeral"]
    driver = await node.install({"volumeLifecycleModes": modes, "podInfoOnMount": True})
    for name, handle in CLAIMS.items():
        await node.claim(name, {"volumeHandle": handle})
    mishaps = Mishaps(node, driver, Random(seed))
    for _ in range(steps):
        await mishaps.step()
    driver.release()

    async def all_are_mounted():
        pods = [await node.pod(name) for name in mishaps.pods]
        links = [
            node.root / "pods" / each["metadata"]["uid"] / "volumes" / volume["name"]
            for each in pods
            for volume in each["spec"]["volumes"]
        ]
        return all(map(node.runtime.running, mishaps.pods)) and all(p.is_dir() for p in links)

    async def pods():
        return (await node.client.list(kinds.POD)).items

    await node.until(all_are_mounted, "the remaining pods to run with their volumes")
    for name in mishaps.pods:
        await node.delete(name)
    await node.until_equal(pods, [])
    await node.until_clean()
    for volume in driver.storage.volumes.values():
        assert not volume["staged"]
        assert not volume["published"]
