"""EncryptionConfiguration files, as users write them."""

import base64
import hashlib
import json

IDENTITY = {"identity": {}}


def static(provider, name="one", seed=None):
    secret = hashlib.sha256((seed or name).encode()).digest()
    return {provider: {"keys": [{"name": name, "secret": base64.b64encode(secret).decode()}]}}


def kms(endpoint, **more):
    return {"kms": {"apiVersion": "v2", "name": "vault", "endpoint": endpoint, **more}}


def entry(*providers, resources=("secrets",)):
    return {"resources": resources, "providers": providers}


def text(*entries):
    head = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration"}
    return json.dumps(head | {"resources": entries})


def write(path, *providers, resources=("secrets",)):
    path.with_suffix(".new").write_text(text(entry(*providers, resources=resources)))
    path.with_suffix(".new").replace(path)
    return path
