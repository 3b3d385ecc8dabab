"""Join tokens, and the removal of machines."""

import json

import pytest

from podling.cluster.machines import roster
from podling.cluster.machines.roster import MachineError
from podling.kube import kinds
from podling.operate.machines import tokens
from podling.operate.machines.administration import Administration
from podling.operate.machines.tokens import Token
from tests.podling.cluster.served import machines, roster_config_map

NOW = 1_800_000_000


def administration(served, now=NOW):
    return Administration(served.layout, lambda: now, print)


def store_roster(served, content):
    served.front.answers[f"GET {roster.PATH}"] = 200, roster_config_map(content)


def test_the_join_command_has_a_token_whose_secret_the_cluster_does_not_keep(served):
    served.join()
    admin = administration(served)
    words = admin.join_command(2, 60, nodes_only=True).split()
    token = Token.parse(words.pop(4))
    assert words == ["podling", "join", machines()[0].address, "--token", "--role", "node"]
    assert token.pin == tokens.pin(served.layout.certificate("ca").read_bytes())
    assert admin.tokens() == [tokens.Grant(token.id, token.digest, NOW + 60, 2, nodes_only=True)]
    with pytest.raises(MachineError, match="there is no token 'other'"):
        admin.revoke("other")
    admin.revoke(token.id)
    assert not served.api.list(kinds.SECRET)


def test_a_new_token_clears_away_those_that_expired_an_hour_ago(served):
    served.join()
    for name, ago in ("recent", 3000), ("oldest", 4000):
        grant = tokens.Grant(name, "digest", NOW - ago, 1)
        served.api.call("POST", kinds.SECRET.path("kube-system"), grant.to_secret())
    command = administration(served).join_command(1)
    left = {each.id: each for each in map(tokens.Grant.of, served.api.list(kinds.SECRET))}
    new = left.pop(Token.parse(command.split()[-1]).id)
    assert list(left) == ["recent"] and (new.expiration, new.nodes_only) == (NOW + 3600, False)


def test_a_machine_is_removed_by_a_replica_that_stays_and_first_by_this_one(served):
    served.join()
    store_roster(served, roster.load(served.layout))
    a, b = map(served.agent, machines()[:2])
    for agent in (a, b):
        agent.answers |= {f"DELETE /v1/machines/{name}": (200, {}) for name in "ac"}
    admin = administration(served)
    assert [admin.remove(name).name for name in "ca"] == ["c", "a"]
    assert (a.asked("DELETE"), b.asked("DELETE")) == (["/v1/machines/c"], ["/v1/machines/a"])
    a.close()
    for status, reason in (503, "^try again after waiting for that$"), (400, "^that$"):
        b.answers["DELETE /v1/machines/c"] = status, {"message": "that"}
        with pytest.raises(MachineError, match=reason):
            admin.remove("c")


def test_the_last_replica_is_not_removed(served):
    served.join()
    store_roster(served, roster.load(served.layout).revoking("uid-b"))
    with pytest.raises(MachineError, match="a has the only replica"):
        administration(served).remove("a")
    served.front.close()
    with pytest.raises(MachineError, match=r"does not answer.*see: podling status"):
        administration(served).remove("a")


def test_lost_backups_are_forgotten_but_not_those_of_another_member(served):
    served.join()
    store_roster(served, roster.Roster(7, machines(), backup_makers=("uid-a", "uid-b", "lost")))
    served.front.answers[f"PUT {roster.PATH}"] = 200, {}
    administration(served).forget_lost_backups()
    assert roster.Roster.of(json.loads(served.front.requests[-1].body)).backup_makers == ("uid-b",)
