"""API servers that start without the default roles, flow schemas and APIServices.

Creating those 200 objects takes longer than most tests do, and an administrator's requests need
none of them.
"""

from podling.controlplane.apiserver.authorization.authz import Decision
from podling.kube import kinds
from podling.tools.simulate.api_server import MemoryApiServer

LEFT_OUT = (kinds.FLOW_SCHEMA, kinds.PRIORITY_LEVEL_CONFIGURATION, kinds.API_SERVICE)


class LeanStart:
    """Makes an `ApiCore` lean before it starts, and takes the place of its RBAC authorizer.

    Without the default roles, a denial would prove nothing, so `check` fails if RBAC was asked.
    """

    def __init__(self, core):
        self._users = set()
        bootstrap = core._bootstrap
        bootstrap._objects = [each for each in bootstrap._objects if each.kind not in LEFT_OUT]
        # If the cache lacked the first objects, the server would pause for a supposed rival.
        bootstrap._ensure_policy = bootstrap._new._refresh
        core.access.authorizer._authorizers["rbac"] = self

    def authorize(self, attributes):
        self._users.add(attributes.user.name)
        return Decision(False, "a lean API server has no roles")

    def check(self):
        assert not self._users, (
            f"a lean API server cannot authorize {sorted(self._users)}: "
            "mark the test `whole_api`, or let its fixture use MemoryApiServer"
        )


class LeanApiServer(MemoryApiServer):
    async def start(self):
        self._lean = LeanStart(self.core)
        await super().start()

    async def stop(self):
        await super().stop()
        self._lean.check()
