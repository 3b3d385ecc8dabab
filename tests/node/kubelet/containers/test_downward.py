import pytest

from podling.node.kubelet.containers.downward import PodFacts, field_value, resource_value
from tests.node.kubelet.builders import pod

NOTHING = PodFacts((), (), {})


@pytest.mark.parametrize(
    ("value", "quoted"),
    [
        ("\a\b\f\n\r\t\v", r"\a\b\f\n\r\t\v"),
        ("\"'\\", r"\"'\\"),
        ("\x00\x7f", r"\x00\x7f"),
        ("\x80\xa0\xad\u2028\U000e0001", r"\u0080\u00a0\u00ad\u2028\U000e0001"),
        ("é ÿ☺", "é ÿ☺"),
    ],
)
def test_labels_are_sorted_lines_with_go_s_quotes(value, quoted):
    assert (
        field_value(pod(labels={"b": value, "a": ""}), "metadata.labels", NOTHING)
        == f'a=""\nb="{quoted}"'
    )


def test_annotations_say_when_and_where_the_pod_was_seen():
    text = 'kubernetes.io/config.seen="{}"\nkubernetes.io/config.source="{}"'
    static = pod(annotations={"kubernetes.io/config.source": "file"})
    assert field_value(static, "metadata.annotations", NOTHING) == text.format("", "file")
    assert field_value(pod(created=0), "metadata.annotations", NOTHING) == text.format(
        "1970-01-01T00:00:00Z", "api"
    )


@pytest.mark.parametrize("path", ["spec.nodeName", "status.podIP", "status.hostIP"])
def test_what_is_not_known_is_empty(path):
    assert field_value({"metadata": {}, "spec": {}}, path, NOTHING) == ""


def test_a_resource_is_a_request_or_a_limit_whose_name_may_have_dots():
    assert (
        resource_value(pod(requests={"a.b/c": "3"}), {"resource": "requests.a.b/c"}, "app", NOTHING)
        == "3"
    )
    with pytest.raises(ValueError, match="unsupported container resource"):
        resource_value(pod(), {"resource": "claims.cpu"}, "app", NOTHING)
