import pytest

from podling.kube.objects.meta import Object
from podling.node.kubelet.containers import pod_dns
from podling.node.kubelet.containers.pod_dns import DnsDefaults
from tests.node.kubelet.builders import pod

DNS = DnsDefaults(
    ("10.0.0.10",),
    node_resolver="nameserver 1.1.1.1 # ours\nsearch corp.\noptions edns0 ndots:1",
    node_hosts="10.1.1.1 printer",
)
FQDN = "web.all.default.svc.cluster.local"


@pytest.mark.parametrize(
    ("spec", "hostname", "last_line"),
    [
        ({}, "web", "10.2.0.5\tweb"),
        ({"subdomain": "all"}, "web", f"10.2.0.5\t{FQDN}\tweb"),
        ({"subdomain": "all", "setHostnameAsFQDN": True}, FQDN, f"10.2.0.5\t{FQDN}\tweb"),
        ({"subdomain": "all", "hostnameOverride": "a.b"}, "a.b", "10.2.0.5\ta.b"),
        ({"hostAliases": [{"ip": "1.2.3.4", "hostnames": ["a", "b"]}]}, "web", "1.2.3.4\ta\tb"),
        ({"hostNetwork": True}, "web", "10.1.1.1 printer"),
    ],
)
def test_hostname_and_hosts_file(spec: Object, hostname: str, last_line: str) -> None:
    assert pod_dns.kernel_hostname(pod(**spec), DNS) == hostname
    assert pod_dns.hosts_file(pod(**spec), ["10.2.0.5"], DNS).splitlines()[-1] == last_line


def test_a_hostname_that_the_kernel_would_refuse_is_named() -> None:
    with pytest.raises(pod_dns.HostnameError, match="70 characters requested"):
        pod_dns.kernel_hostname(pod(subdomain="s" * 40, setHostnameAsFQDN=True), DNS)


@pytest.mark.parametrize(
    ("policy", "expected"),
    [
        ("ClusterFirst", (["10.0.0.10", "9.9.9.9"], ["corp"], ["ndots:2"])),
        ("Default", (["1.1.1.1", "9.9.9.9"], ["corp"], ["edns0", "ndots:2"])),
        ("None", (["9.9.9.9"], [], ["ndots:2"])),
    ],
)
def test_dns_config_is_merged_into_what_the_policy_gives(policy: str, expected: object) -> None:
    own = {"nameservers": ["9.9.9.9"], "options": [{"name": "ndots", "value": "2"}]}
    found = pod_dns.resolver(pod(dnsPolicy=policy, dnsConfig=own), DNS)
    assert (list(found.servers), found.searches[-1:], list(found.options)) == expected


def test_the_hosts_file_has_upstream_s_lines_and_one_for_each_address() -> None:
    assert pod_dns.hosts_file(pod(), ["10.2.0.5", "fd00::5"], DNS) == (
        "# Kubernetes-managed hosts file.\n127.0.0.1\tlocalhost\n"
        "::1\tlocalhost ip6-localhost ip6-loopback\nfe00::0\tip6-localnet\n"
        "fe00::0\tip6-mcastprefix\nfe00::1\tip6-allnodes\nfe00::2\tip6-allrouters\n"
        "10.2.0.5\tweb\nfd00::5\tweb\n"
    )


def test_a_pod_s_name_is_cut_to_a_label_and_a_hostname_has_at_most_64_characters() -> None:
    assert pod_dns.kernel_hostname(pod(name="a" * 70), DNS) == "a" * 63
    with pytest.raises(pod_dns.HostnameError):
        pod_dns.kernel_hostname(pod(hostnameOverride="a" * 65), DNS)


def test_an_outer_cluster_s_domains_are_not_searched_and_at_most_32_are() -> None:
    dns = DnsDefaults((), node_resolver="nameserver 127.0.0.53\nsearch ci.svc.k8s svc.k8s k8s corp")
    own = [f"d{number}" for number in range(32)]
    found = pod_dns.resolver(pod(dnsConfig={"searches": own}), dns)
    assert (found.servers, found.searches) == (["127.0.0.53"], ["corp", *own[:31]])
