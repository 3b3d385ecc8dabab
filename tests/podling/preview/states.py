"""Small states of a cluster."""

from podling.preview.state import key_of


def one(kind, spec, **metadata):
    metadata = {"namespace": "default", "name": "web", "uid": kind.kind, **metadata}
    return {key_of(kind, "default", "web"): {"metadata": metadata, "spec": spec}}
