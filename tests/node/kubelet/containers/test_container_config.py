from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.containers import container_config
from podling.node.kubelet.containers.pod_dns import DnsDefaults
from tests.node.kubelet.builders import UID, container_spec, pod

DNS = DnsDefaults(("127.9.64.1",))


def test_a_sandbox_carries_the_pod_s_identity_and_its_logs_place() -> None:
    config = container_config.sandbox(pod(), 2, "/logs/x", DNS)
    assert (config.metadata.name, config.metadata.namespace) == ("web", "default")
    assert (config.metadata.uid, config.metadata.attempt) == (UID, 2)
    assert config.hostname == "web"
    assert config.log_directory == "/logs/x"
    assert config.labels["io.kubernetes.pod.uid"] == UID
    assert config.labels["app"] == "web"


def test_a_container_is_told_its_command_environment_and_log() -> None:
    spec = container_spec(
        command=["serve", "--bind=$(POD_IP)"], args=["$(X)", "$$(X)"], workingDir="/tmp"
    )
    values = {"POD_IP": "127.9.64.2", "X": "1"}
    mount = cri.Mount(container_path="/data", host_path="/host")
    config = container_config.container(pod(container=spec), spec, 3, values, [mount])
    assert list(config.command) == [b"serve", b"--bind=127.9.64.2"]
    assert list(config.args) == [b"1", b"$(X)"]
    assert config.working_dir == "/tmp"
    assert {env.key: env.value.decode() for env in config.envs} == values
    assert config.log_path == "app/3.log"
    assert config.metadata.attempt == 3
    assert config.labels["io.kubernetes.container.name"] == "app"
    assert config.image.image == "app:1"
    assert list(config.mounts) == [mount]


def test_the_pull_policy_is_defaulted_by_the_image_s_tag() -> None:
    cases = {
        "app": "Always",
        "app:latest": "Always",
        "app:1": "IfNotPresent",
        "registry:5000/app": "Always",
        "registry:5000/app:1": "IfNotPresent",
        "app@sha256:0123": "IfNotPresent",
    }
    for image, expected in cases.items():
        assert container_config.pull_policy(container_spec(image=image)) == expected, image
    assert container_config.pull_policy(container_spec(imagePullPolicy="Never")) == "Never"
