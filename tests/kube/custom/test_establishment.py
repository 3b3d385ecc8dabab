from typing import Any

from podling.kube.custom import establishment
from podling.kube.custom.establishment import TakenNames
from tests.kube.custom.definitions import Object, crontab

_NOW = 1_767_225_600.0
_NOBODY = TakenNames()


def _said(status: Object) -> dict[str, tuple[str, str]]:
    return {one["type"]: (one["status"], one["reason"]) for one in status["conditions"]}


def _other(name: str, **names: Any) -> Object:
    """A definition of the same group that was accepted before."""
    crd = crontab(names={"plural": name, "kind": name.title(), **names})
    crd["metadata"]["name"] = f"{name}.stable.example.com"
    crd["status"] = establishment.status(crd, _NOBODY, _NOW)
    return crd


def test_free_names_are_accepted_and_then_the_definition_is_established() -> None:
    crd = crontab()
    crd["status"] = establishment.status(crd, _NOBODY, _NOW)
    assert _said(crd["status"])["Established"] == ("False", "Installing")
    crd["status"] = establishment.status(crd, _NOBODY, _NOW)
    assert crd["status"]["acceptedNames"] == crd["spec"]["names"]
    assert crd["status"]["storedVersions"] == ["v1"]
    assert _said(crd["status"]) == {
        "NamesAccepted": ("True", "NoConflicts"),
        "Established": ("True", "InitialNamesAccepted"),
    }
    assert establishment.status(crd, _NOBODY, _NOW + 60) == crd["status"]


def test_names_belong_to_who_had_them_first() -> None:
    first = _other("others", singular="other", shortNames=["ct"], kind="CronTab")
    crd = crontab()
    taken = establishment.taken_names(crd, [first, crd])
    crd["status"] = establishment.status(crd, taken, _NOW)
    assert crd["status"]["acceptedNames"] == {"plural": "crontabs", "singular": "crontab"}
    assert _said(crd["status"]) == {
        "NamesAccepted": ("False", "ListKindConflict"),
        "Established": ("False", "NotAccepted"),
    }
    assert crd["status"]["conditions"][0]["message"] == '"CronTabList" is already in use'

    crd["status"] = establishment.status(crd, establishment.taken_names(crd, [crd]), _NOW)
    freed = establishment.status(crd, _NOBODY, _NOW)
    assert _said(freed)["Established"] == ("True", "InitialNamesAccepted")


def test_other_groups_and_built_in_kinds() -> None:
    elsewhere = _other("crontabs")
    elsewhere["metadata"]["name"], elsewhere["spec"]["group"] = "crontabs.example.io", "example.io"
    crd = crontab()
    assert establishment.taken_names(crd, [elsewhere]) == _NOBODY
    built_in = TakenNames(kinds=frozenset({"CronTab"}))
    assert _said(establishment.status(crd, built_in, _NOW))["Established"][0] == "False"


def test_what_is_established_stays_so() -> None:
    crd = crontab()
    for _ in range(2):
        crd["status"] = establishment.status(crd, _NOBODY, _NOW)
    crd["spec"]["names"]["shortNames"] = ["ct", "cron"]
    status = establishment.status(crd, TakenNames(frozenset({"cron"})), _NOW)
    assert status["acceptedNames"]["shortNames"] == ["ct"]
    assert _said(status) == {
        "NamesAccepted": ("False", "ShortNamesConflict"),
        "Established": ("True", "InitialNamesAccepted"),
    }


def test_a_definition_whose_webhook_cannot_be_trusted_waits() -> None:
    client = {"url": "https://a.io", "caBundle": "bm90IGEgY2VydGlmaWNhdGU="}
    crd = crontab(conversion={"strategy": "Webhook", "webhook": {"clientConfig": client}})
    crd["status"] = establishment.status(crd, _NOBODY, _NOW)
    said = _said(establishment.status(crd, _NOBODY, _NOW))
    assert said["Established"] == ("False", "InvalidCABundle")
