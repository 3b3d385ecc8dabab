"""The objects that an authenticator looks up, without an API server."""


class KnownObjects(dict):
    """Objects by their plural, namespace and name."""

    def get(self, resource, namespace, name):
        return super().get((resource, namespace, name))
