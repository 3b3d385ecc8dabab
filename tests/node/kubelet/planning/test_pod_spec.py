from podling.node.kubelet.planning import pod_spec, resize, stop_record
from tests.node.kubelet.builders import container_spec, pod, running, runtime


def mounting(name: str, *volumes: str, **more):
    return container_spec(name, volumeMounts=[{"name": each, **more} for each in volumes])


def test_the_token_is_taken_from_every_kind_of_container_and_other_volumes_stay():
    def having(*names):
        lists = {
            kind: [mounting(kind, *names)]
            for kind in ("containers", "initContainers", "ephemeralContainers")
        }
        return pod(volumes=[{"name": name} for name in names], **lists)

    assert pod_spec.without_api_access(having("kube-api-access-x", "v")) == having("v")
    assert pod_spec.without_volumes(pod(volumes=[{"name": "v"}])) == pod(
        volumes=[], volumeMounts=[]
    )


def test_a_volume_is_used_by_a_mount_or_a_device_and_new_if_only_a_debugger_has_it():
    whole = pod(
        container={"volumeDevices": [{"name": "a"}]},
        ephemeralContainers=[mounting("old", "a"), mounting("new", "a", "b")],
        volumes=[{"name": name} for name in "abc"],
    )
    assert pod_spec.with_used_volumes(whole)["spec"]["volumes"] == [{"name": "a"}, {"name": "b"}]
    assert [pod_spec.needs_new_volume(whole, name) for name in ("app", "old", "new")] == [
        False,
        False,
        True,
    ]


def test_one_bidirectional_mount_makes_a_driver():
    others = [container_spec(), mounting("a", "v", mountPropagation="HostToContainer")]
    assert not pod_spec.shares_mounts(pod(containers=others))
    assert pod_spec.shares_mounts(
        pod(containers=[*others, mounting("b", "v", mountPropagation="Bidirectional")])
    )


def test_a_container_that_the_pod_does_not_have_has_no_path_and_no_hook():
    assert pod_spec.field_path(pod(), "none") == ""
    assert not pod_spec.has_post_start_hook(pod(), "none")
    assert list(pod_spec.all_containers({})) == []


def test_a_status_without_an_allocation_leaves_the_requests_as_they_are():
    shown = {"resources": {"limits": {"cpu": "2"}}}
    statuses = [{"name": "app"}, {"name": "side", **shown}, {"name": "debug", **shown}]
    whole = pod(
        requests={"cpu": "1"}, initContainers=[container_spec("side")], containerStatuses=statuses
    )
    assert resize.recorded(whole) == {"app": {"requests": {"cpu": "1"}}, "side": shown["resources"]}


def test_stop_records_give_the_order_of_sidecars_and_the_longest_grace_period():
    sidecars = [container_spec(name, restartPolicy="Always") for name in "ba"]
    whole = pod(initContainers=sidecars)
    parts = [
        running(each["name"], stop_record=stop_record.of(whole, each), grace_period=n)
        for n, each in enumerate(reversed(sidecars))
    ]
    spec = stop_record.pod_of(runtime(*parts))["spec"]
    assert [each["name"] for each in spec.pop("initContainers")] == ["b", "a"]
    assert spec == {"containers": [], "hostNetwork": True, "terminationGracePeriodSeconds": 1}
    assert stop_record.pod_of(runtime())["spec"]["terminationGracePeriodSeconds"] == 0
