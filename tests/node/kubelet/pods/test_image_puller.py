"""From a pod's `imagePullSecrets` to a registry that wants a password."""

import json

from podling.kube import kinds
from tests import abilities
from tests.node.images.made_images import image, programs
from tests.node.images.registry import serving
from tests.node.kubelet.builders import container_spec, pod
from tests.node.kubelet.node_harness import Node, phase_is


@abilities.needs(abilities.CONTAINERS)
async def test_a_private_image_is_pulled_with_the_secret_that_fits(real: Node) -> None:
    async with serving() as registry:
        registry.user = "ann:secret"
        name = registry.push("shop:1", image([programs("true")], Cmd=["true"]))
        for password in ("guess", "secret"):
            auths = {registry.address: {"username": "ann", "password": password}}
            secret = {
                "metadata": {"name": password},
                "type": "kubernetes.io/dockerconfigjson",
                "stringData": {".dockerconfigjson": json.dumps({"auths": auths})},
            }
            await real.client.create(kinds.SECRET, secret, "default")
        spec = container_spec(image=name, imagePullPolicy="Always")
        secrets = [{"name": each} for each in ("absent", "guess", "secret")]
        await real.create(pod(container=spec, restartPolicy="Never", imagePullSecrets=secrets))
        await real.until_pod(phase_is("Succeeded"), "the image to run")
        await real.create(pod(name="other", container=spec, imagePullSecrets=secrets[:2]))
        await real.until_pod(lambda p: "pull access denied" in str(p), "a refusal", "other")
        cached = spec | {"imagePullPolicy": "Never"}
        await real.create(pod(name="stranger", container=cached))
        await real.until_pod(lambda p: "ErrImageNeverPull" in str(p), "a refusal", "stranger")
        await real.create(
            pod(name="own", container=cached, restartPolicy="Never", imagePullSecrets=secrets)
        )
        await real.until_pod(phase_is("Succeeded"), "the cached image to run", "own")
