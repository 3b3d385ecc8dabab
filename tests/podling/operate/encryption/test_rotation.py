"""While keys are rotated, every replica can read every Secret."""

import json
import os

import pytest

from podling.cluster.errors import LauncherError
from podling.cluster.identity import secret_keys
from podling.cluster.machines import roster
from podling.cluster.machines.roster import MachineError, TryAgain
from podling.controlplane.apiserver.encryption.configuration import PLAIN
from podling.kube import kinds
from podling.launcher.forking import process_lock
from podling.operate.encryption import plan
from podling.operate.encryption.key_file import KeyFile
from podling.operate.encryption.rotation import HERE, Keys
from tests.podling.cluster.served import in_turn, machines, roster_config_map

OLD_TEXT = secret_keys.first_file()
NEW_TEXT = secret_keys.first_file()
(OLD,) = plan.providers_of(OLD_TEXT, "")
(NEW,) = plan.providers_of(NEW_TEXT, "")
SECRET = kinds.SECRET.path("default", "a")
LIST = "GET /api/v1/secrets"


def page(*names, token=""):
    items = [{"metadata": {"namespace": "default", "name": name}} for name in names]
    return 200, {"metadata": {"continue": token}, "items": items}


def own_providers(served):
    return plan.providers_of(served.layout.encryption.read_text(), "")


def keys(served, patience=60):
    return Keys(served.layout, patience, print)


def test_secrets_are_rewritten_while_the_new_key_writes_and_the_old_one_reads(served):
    secret_keys.save(served.layout, OLD_TEXT)
    for namespace, name in ("default", "a"), ("kube-system", "b"):
        served.api.add(kinds.SECRET, {"metadata": {"namespace": namespace, "name": name}})
    during = []
    served.front.answers[f"PUT {SECRET}"] = lambda _: during.append(own_providers(served))
    assert keys(served).rotate(NEW) == 2
    assert served.front.asked("PUT") == [SECRET, kinds.SECRET.path("kube-system", "b")]
    assert during == [(NEW, OLD)]
    served.front.answers[LIST] = page()
    keys(served).rotate(PLAIN)
    assert keys(served).current() == {HERE: (PLAIN, NEW)}, "the oldest key must be gone"


def test_every_page_is_rewritten_despite_a_busy_api_and_secrets_that_come_and_go(served):
    def pages(request):
        return page("changed") if request.query["continue"] == "a/b" else page("gone", token="a/b")

    changed = kinds.SECRET.path("default", "changed")
    served.front.answers |= {
        LIST: pages,
        f"GET {kinds.SECRET.path('default', 'gone')}": (404, b""),
        f"GET {changed}": in_turn((429, b""), (502, b""), (504, b""), (200, [1]), (200, [2])),
        f"PUT {changed}": (409, b""),
    }
    assert keys(served).rotate(NEW) == 2
    assert served.front.asked("PUT") == [changed]


def test_no_key_is_added_or_dropped_while_a_secret_cannot_be_read_or_written(served):
    secret_keys.save(served.layout, OLD_TEXT)
    served.front.answers[LIST] = 500, {"message": "cannot decrypt"}
    with pytest.raises(LauncherError, match=r"^GET /api/v1/secrets: cannot decrypt$"):
        keys(served).rotate(NEW)
    assert served.layout.encryption.read_text() == OLD_TEXT
    denial = 404, {"message": "denied by a webhook"}
    served.front.answers |= {LIST: page("a"), f"GET {SECRET}": (200, {}), f"PUT {SECRET}": denial}
    with pytest.raises(LauncherError, match="denied by a webhook"):
        keys(served).rotate(NEW)
    assert own_providers(served) == (NEW, OLD)


@pytest.fixture
def agents(served):
    """The agents of two replicas, which note each change of their file in one list."""
    served.join()
    stored = 200, roster_config_map(roster.load(served.layout))
    served.front.answers |= {LIST: page(), f"GET {roster.PATH}": stored}
    texts = {"a": OLD_TEXT, "b": ""}
    changes = []

    def replace(name, request):
        change = json.loads(request.body)
        if change["expected"] != texts[name]:
            return 400, {"message": "another rotation"}
        texts[name] = change["text"]
        changes.append((name, plan.providers_of(change["text"], name)))
        return 200, texts[name]

    for machine in machines()[:2]:
        served.agent(machine).answers |= {
            "GET /v1/encryption": lambda _, name=machine.name: (200, texts[name]),
            "PUT /v1/encryption": lambda request, name=machine.name: replace(name, request),
        }
    return changes


def test_no_machine_writes_with_a_key_before_all_can_read_it(served, agents):
    keys(served).rotate(NEW)
    writers = [(name, providers[0]) for name, providers in agents[:4]]
    assert writers == [("a", OLD), ("b", PLAIN), ("a", NEW), ("b", NEW)]
    assert all(set(providers) == {OLD, PLAIN, NEW} for _, providers in agents)


def test_a_rotation_stops_if_a_replica_joins_or_a_machine_cannot_take_part(served, agents):
    smaller = roster_config_map(roster.load(served.layout).revoking("uid-b"))
    answers = served.front.answers
    answers[f"GET {roster.PATH}"] = in_turn((200, smaller), answers[f"GET {roster.PATH}"])
    with pytest.raises(LauncherError, match="has joined or left meanwhile"):
        keys(served).rotate(NEW)
    assert agents == [("a", (OLD, NEW))]
    served.servers["a"].answers["GET /v1/encryption"] = 403, {"message": "no"}
    with pytest.raises(LauncherError, match=r"^no \(a\)$"):
        keys(served, patience=0).current()


def test_a_file_is_replaced_only_by_the_rotation_that_has_read_it(served):
    file = KeyFile(served.layout)
    for _ in range(2):  # The first answer may have been lost.
        file.replace("", OLD_TEXT)
    with pytest.raises(MachineError, match="another rotation"):
        file.replace("", NEW_TEXT)
    assert file.read() == OLD_TEXT
    with os.fdopen(process_lock.hold(served.layout.lock("replica-1"))), pytest.raises(TryAgain):
        file.replace(OLD_TEXT, NEW_TEXT)  # That replica has recorded no version, so it is old.
    served.layout.encryption.unlink()
    with pytest.raises(MachineError, match="Secrets cannot be decrypted without it"):
        file.replace("", NEW_TEXT)


def test_a_kms_plugin_that_does_not_answer_is_not_relied_on(served, tmp_path):
    plugin = {"apiVersion": "v2", "name": "vault", "endpoint": f"unix://{tmp_path}/absent"}
    content = {
        "apiVersion": "apiserver.config.k8s.io/v1",
        "kind": "EncryptionConfiguration",
        "resources": [{"resources": ["secrets"], "providers": [{"kms": plugin}]}],
    }
    with pytest.raises(MachineError, match=r"the KMS plugin at unix://.* does not work"):
        KeyFile(served.layout).replace("", json.dumps(content))
    assert not served.layout.encryption.exists()
