"""No value of a Secret is shown, wherever it turns up."""

import base64

import pytest

from podling.kube import kinds
from podling.tools.preview.fields import Field
from podling.tools.preview.secrecy import Secrecy
from podling.tools.preview.state import key_of

VALUES = {"password": 'open "sesame"', "pin": "4711", "key": "-----BEGIN\nc2VjcmV0a2V5\n-----END"}
DATA = {name: base64.b64encode(value.encode()).decode() for name, value in VALUES.items()}
SECRECY = Secrecy({key_of(kinds.SECRET, "default", "db"): {"data": DATA}})
CONFIG_MAP = key_of(kinds.CONFIG_MAP, "default", "look")


@pytest.mark.parametrize(
    ("printed", "shown"),
    [
        ('the password is open "sesame".', "the password is (hidden)."),
        ('{"p": "open \\"sesame\\""}', '{"p": "(hidden)"}'),
        (
            f"pin: {DATA['pin']}, or 4711, at port 47110",
            "pin: (hidden), or (hidden), at port 47110",
        ),
        ("key: |\n    c2VjcmV0a2V5", "key: |\n    (hidden)"),
        ('patch: {"stringData":{"a":"never stored"}}\nto:', 'patch: {"stringData":(hidden)\nto:'),
        ('"{\\"data\\":{\\"a\\":\\"bmV3\\"}}"', '"{\\"data\\":(hidden)'),
        (
            "data:\n  a: bmV3\nkind: Secret\n---\ndata:\n  a: b",
            "data:(hidden)\nkind: Secret\n---\ndata:\n  a: b",
        ),
        ('{\n  "data": {\n    "a": "bmV3"\n  }\n}', '{\n  "data":(hidden)\n  }\n}'),
        ("map[stringData:map[a:never sent]]", "map[stringData:(hidden)"),
    ],
)
def test_output(printed, shown):
    assert SECRECY.output(printed) == shown


def test_a_value_that_another_object_repeats_is_hidden():
    repeated = Field("data.url", None, {"urls": ['db://me:open "sesame"@db']})
    [shown] = SECRECY.fields([repeated], CONFIG_MAP, {})
    assert shown.new == {"urls": ["db://me:(hidden)@db"]}


def test_a_helm_release_in_a_config_map_is_hidden():
    release = {"metadata": {"labels": {"owner": "helm"}}}
    [shown] = SECRECY.fields([Field("data.release", "H4sI1", "H4sI2")], CONFIG_MAP, release)
    assert (shown.old, shown.new) == ("(hidden)", "(hidden)")


def test_keys_and_numbers_repeat_values_too():
    secrecy = Secrecy()
    secrecy.add([b"20261229"])
    [shown] = secrecy.fields([Field("spec.20261229", 20261229, {"20261229": 1})], CONFIG_MAP, {})
    assert shown == Field("spec.(hidden)", "(hidden)", {"(hidden)": 1})


@pytest.mark.parametrize(
    ("command", "shown"),
    [
        (
            "create secret generic a --from-literal='b=c d' -n e",
            "create secret generic a --from-literal=(hidden) -n e",
        ),
        ("create configmap a --from-literal=b=4711", None),
        ("""patch cm a -p '{"data":{"b":"c"}}'""", None),
    ],
)
def test_a_command_loses_its_literals_only_if_it_is_about_a_secret(command, shown):
    assert SECRECY.command(command) == (shown or command)


def knowing(*values, public_names=()):
    secrecy = Secrecy()
    secrecy.public_names = list(public_names)
    secrecy.add(values)
    return secrecy


@pytest.mark.parametrize("path", ["data.a", "stringData.a", "metadata.annotations.a"])
def test_the_content_of_a_secret_is_hidden_even_if_it_is_unknown(path):
    fields = [Field(path, None, "1"), Field("metadata.labels.a", "1", "2")]
    shown = Secrecy().fields(fields, key_of(kinds.SECRET, "default", "db"), {})
    assert shown == (Field(path, None, "(hidden)"), fields[1])


def test_the_secrets_of_every_state_are_learned():
    key = key_of(kinds.SECRET, "default", "db")
    states = ({key: {"stringData": {"a": value}}} for value in ("first one", "second one"))
    assert Secrecy(*states).values == {b"first one", b"second one"}


def test_a_long_value_that_is_part_of_a_public_name_is_shown():
    secrecy = knowing(b"wordpr", b"word", b"sesame", public_names=["wordpress", "db"])
    assert secrecy.output("wordpress, word, sesame") == "wordpress, (hidden), (hidden)"


def test_an_object_keeps_what_identifies_it_and_loses_every_other_mention():
    def mentioning(text):
        metadata = {"name": "sesame", "labels": {"a": text}, "annotations": {"a": text}}
        identity = {"apiVersion": "sesame/v1", "kind": "sesame"}
        return identity | {"metadata": metadata, "data": {"a": text}, "status": [text]}

    assert knowing(b"sesame").object(mentioning("sesame")) == mentioning("(hidden)")


@pytest.mark.parametrize(("kind", "shown"), [("ConfigMap", "(hidden)"), ("Site", "H4sI")])
def test_the_data_of_a_helm_release_is_hidden_in_the_object(kind, shown):
    release = {"kind": kind, "metadata": {"labels": {"owner": "helm"}}, "data": {"a": "H4sI"}}
    assert Secrecy().object(release)["data"] == {"a": shown}


def test_every_secret_that_an_output_quotes_is_hidden():
    printed = "--from-literal=a=one\n---\nkind: Secret\ndata: {a: two}\n---\nkind: Secret\ndata: {}"
    assert Secrecy().output(printed).count("(hidden)") == 3


def test_values_that_touch_or_overlap_leave_one_gap():
    secrecy = knowing(b"sesame", b"open sesame now", b"barley")
    assert secrecy.hide("open sesame now, sesamebarley.") == "(hidden), (hidden)."
