"""What users do to the pods of a virtual node, and what they look at."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace

from podling.kube import kinds
from podling.node.kubelet.hollow import HollowNodeApi

COMMAND = {"exec": {"command": ["a"]}}
TOKEN = {"sources": [{"serviceAccountToken": {"path": "k", "expirationSeconds": 600}}]}


def mounting(**source):
    """Return the fields of a pod that mounts one volume, `v`."""
    return {
        "volumes": [{"name": "v", **source}],
        "volumeMounts": [{"name": "v", "mountPath": "/v"}],
    }


def key_file(node, uid=""):
    return node.directory / f"kubelet/pods/{uid or node.uid}/volumes/v/k"


def variables(node, name="app"):
    config = node.runtime.container("web", name).config
    return {each.key: each.value.decode() for each in config.envs}


async def edit(node, kind="containers", subresource="", **fields):
    """Change the first container of a kind in the pod `web`, and let a second pass."""
    found = await node.client.get(kinds.POD, "web", "default")
    found["spec"][kind][0] |= fields
    await node.client.update(kinds.POD, found, subresource=subresource)
    await asyncio.sleep(1)


async def crash(node, name="app"):
    node.runtime.exit("web", name, 1)
    await asyncio.sleep(1)


def served(node):
    """Return what the next kubelet will serve on its API."""
    given = SimpleNamespace()

    def api(config, logs, streams, pods, stats, *rest):
        vars(given).update(logs=logs, stats=stats)
        return HollowNodeApi(config, logs, streams, pods, stats, *rest)

    node.parts = replace(node.parts, node_api=api)
    return given
