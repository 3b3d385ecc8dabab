"""A node's line to the API server."""

from podling.kube.client.transport import TransportError


class Line:
    """A transport that can be cut."""

    def __init__(self, server):
        self.server = server

    def __getattr__(self, name):
        if self.server is None:
            raise TransportError("the line is cut")
        return getattr(self.server, name)
