"""Every place at which the controls for tests (`podling.controls`) reach into an API server."""

from podling.controlplane.apiserver.access_control import PermissionObserver
from podling.controlplane.apiserver.hook import Hook
from podling.controlplane.apiserver.registry.dependencies import WriteObserver
from podling.controlplane.apiserver.rest.controls import ControlPaths
from podling.controlplane.apiserver.rest.request_handler import Interceptor, SecretObserver
from podling.controlplane.apiserver.rest.responses import ResponseObserver
from podling.controlplane.apiserver.watch_cache.watch_streams import Disturb
from podling.controlplane.apiserver.webhook_client import StandIn


class ControlHooks:
    """The hooks of one API server. All are empty in a server that has no controls."""

    def __init__(self) -> None:
        self.paths: Hook[ControlPaths] = Hook()
        """Serves the paths below `/podling/v1/`."""
        self.requests: Hook[Interceptor] = Hook()
        """Gets every request for a resource, to inject faults."""
        self.watches: Hook[Disturb] = Hook()
        """Is asked about every new watch of a client, to inject faults."""
        self.permissions: Hook[PermissionObserver] = Hook()
        """Learns which permissions clients need, to suggest roles."""
        self.writes: Hook[WriteObserver] = Hook()
        """Learns who made each write, for the timeline."""
        self.responses: Hook[ResponseObserver] = Hook()
        """Learns which requests are refused, for the explorer."""
        self.secrets: Hook[SecretObserver] = Hook()
        """Learns what clients send as Secrets, so that reports can hide it."""
        self.webhooks: Hook[StandIn] = Hook()
        """Responds in place of every admission and conversion webhook, for a preview."""
