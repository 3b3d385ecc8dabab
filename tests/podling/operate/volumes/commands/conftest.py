"""A cluster of several machines in which the test plays the controller of volumes."""

import json
from dataclasses import asdict

import pytest
from click.testing import CliRunner

from podling.cli.main import main
from podling.cluster.machines import roster
from podling.cluster.machines.machine_messages import Hello
from podling.diagnosis.local_volumes import Volume
from podling.kube import kinds
from podling.kube.objects import meta, own_volumes, volume_state
from podling.kube.objects.volume_state import Request, State
from tests.podling.cluster.served import CLUSTER, machines, node, roster_config_map
from tests.podling.diagnosis.placed_volumes import changed


class Stage:
    def __init__(self, served):
        self.served = served
        self.requests = []
        """The volume, the request and the destination of each one that was written."""
        self.failure = ""
        """Why the controller refuses requests, if it does."""
        served.join()
        self.keep_machines("abc")

    def keep_machines(self, names):
        gone = (f"uid-{each}" for each in "abc" if each not in names)
        stored = roster_config_map(roster.load(self.served.layout).revoking(*gone))
        self.served.front.answers[f"GET {roster.PATH}"] = 200, stored

    def start_b(self, cluster_id=CLUSTER.cluster_id):
        hello = asdict(Hello("", 0, has_store=True, cluster_id=cluster_id))
        self.served.agent(machines()[1]).answers["GET /v1/hello"] = 200, hello

    def add(self, *volumes, nodes=()):
        for each in nodes:
            self.served.api.add(kinds.NODE, node(each))
        for each in volumes:
            self.served.api.add(kinds.PERSISTENT_VOLUME, each)
            path = kinds.PERSISTENT_VOLUME.path(name=meta.name(each))
            self.served.front.answers[f"PUT {path}"] = self._carry_out

    def replace(self, volume):
        """Store a volume anew, since only the controller may change its node."""
        path = kinds.PERSISTENT_VOLUME.path(name=meta.name(volume))
        self.served.api.call("PATCH", path, {"metadata": {"finalizers": None}})
        self.served.api.call("DELETE", path)
        metadata = {"name": meta.name(volume), "annotations": meta.annotations(volume)}
        self.served.api.add(kinds.PERSISTENT_VOLUME, volume | {"metadata": metadata})

    def _carry_out(self, request):
        asked = json.loads(request.body)
        record = volume_state.of(asked)
        self.requests.append((meta.name(asked), record.request, record.destination))
        if self.failure:
            self.replace(changed(asked, request=Request.NONE, failure=self.failure))
            return 200, asked
        for name in meta.name(asked), *record.together:
            volume = self.served.api.get(kinds.PERSISTENT_VOLUME, name)
            if (
                to := record.destination
                or Volume.of(volume).standby
                or volume_state.of(volume).holder
            ):
                volume = changed(volume, state=State.OPEN, holder="")
                self.replace(own_volumes.relocated(volume, to, to))
        return 200, asked

    def run(self, command, status=0):
        words = ["--dir", str(self.served.layout.root), *command.split()]
        result = CliRunner().invoke(main, words, catch_exceptions=False)
        assert result.exit_code == status, result.output
        return result.output


@pytest.fixture
def stage(served):
    return Stage(served)
