"""Plays the kubelets of plain Node objects, in the same way on both sides."""

import asyncio
import itertools
from collections import defaultdict

from podling.kube.client.client import MERGE_PATCH, STRATEGIC_MERGE_PATCH
from podling.kube.objects.timestamps import format_micro_time, format_time

BEYOND_ANY_BACKOFF = 900
"""Containers are said to have exited so many seconds ago, so that a Job need not wait."""


def pod_status(pod, behavior, address, now):
    """Return what a kubelet would report. `objects.pod_spec` lists the behaviors."""
    word, _, tag = behavior.partition(":")
    phase = "Running"
    state = {"running": {"startedAt": format_time(now)}}
    if word == "missing":
        phase = "Pending"
        state = {"waiting": {"reason": "ImagePullBackOff"}}
    elif word == "crashing":
        state = {"waiting": {"reason": "CrashLoopBackOff"}}
    elif word == "exit":
        phase = "Failed" if int(tag) else "Succeeded"
        finished = format_time(now - BEYOND_ANY_BACKOFF)
        state = {"terminated": {"exitCode": int(tag), "finishedAt": finished}}
    ready = word == "ready"
    container = {"ready": ready, "restartCount": int(tag) if word == "crashing" else 0}
    container["state"] = dict.fromkeys(("running", "waiting", "terminated")) | state
    conditions = {"Initialized": True, "Ready": ready, "ContainersReady": ready}
    return {
        "phase": phase,
        "podIP": address,
        "podIPs": [{"ip": address}],
        "startTime": pod["metadata"]["creationTimestamp"],
        "conditions": [
            {"type": name, "status": str(holds), "lastTransitionTime": format_time(now)}
            for name, holds in conditions.items()
        ],
        "containerStatuses": [
            {"name": each["name"], "image": each["image"], "imageID": "", **container}
            for each in pod["spec"]["containers"]
        ],
    }


class Kubelets:
    """Renews the leases of `nodes`, and reports and removes their pods. An exit is final."""

    def __init__(self, side, clock):
        self._side = side
        self._clock = clock
        self.nodes = set()
        self.silenced = set()
        """The UIDs of nodes that are to stay out of `nodes`."""
        self._woken = asyncio.Queue()
        self._reported = {}
        numbers = itertools.count(1)
        self._addresses = defaultdict(lambda: "10.200.{}.{}".format(*divmod(next(numbers), 250)))

    def wake(self, stage, uid):
        self._woken.put_nowait((stage, uid))

    async def renew_leases(self, heartbeat):
        while True:
            await asyncio.gather(*map(self.renew_lease, sorted(self.nodes)))
            await asyncio.sleep(heartbeat)

    async def renew_lease(self, name):
        leases = self._side.path("Lease", "kube-node-lease")
        spec = {"holderIdentity": name, "renewTime": format_micro_time(self._clock())}
        lease = {"metadata": {"name": name}, "spec": spec}
        if (await self._side.ask("PATCH", f"{leases}/{name}", lease, MERGE_PATCH))[0] == 404:
            await self._side.ask("POST", leases, lease)

    async def run_pods(self):
        while True:
            batch = [await self._woken.get()]
            batch += [self._woken.get_nowait() for _ in range(self._woken.qsize())]
            await asyncio.gather(*(self._run_pod(*each) for each in dict.fromkeys(batch)))

    async def _run_pod(self, stage, uid):
        pod = stage.objects.get(uid)
        if not pod or pod["spec"].get("nodeName") not in self.nodes:
            return
        path = self._side.path("Pod", stage.namespace, pod["metadata"]["name"])
        ending = pod["metadata"].get("deletionGracePeriodSeconds") and not stage.lingering
        behavior = "exit:143" if ending else stage.behavior(pod)
        reported = self._reported.get(uid, "")
        if reported != behavior and "exit" not in reported:
            self._reported[uid] = behavior
            status = pod_status(pod, behavior, self._addresses[uid], self._clock())
            body = {"metadata": {"uid": uid}, "status": status}
            await self._side.ask("PATCH", f"{path}/status", body, STRATEGIC_MERGE_PATCH)
        if ending:
            options = {"gracePeriodSeconds": 0, "preconditions": {"uid": uid}}
            await self._side.ask("DELETE", path, options)
