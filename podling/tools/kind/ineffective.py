"""The tables of the kubeadm settings that are accepted although they change nothing. Pure.

Patterns match a whole path, such as `ClusterConfiguration.apiServer.extraArgs.v`.
"""

import re


def _any(*groups: tuple[str, str]) -> re.Pattern[str]:
    """Join groups of a prefix and the patterns that may follow it, separated by white space."""
    return re.compile("|".join(f"{start}({'|'.join(ends.split())})" for start, ends in groups))


_FLAG = r".*[eE]xtraArgs\."
_API = r"ClusterConfiguration\.apiServer\.extraArgs\."
_MANAGERS = r"ClusterConfiguration\.(controllerManager|scheduler)\.extraArgs\."
_KUBELET = r".*\.kubeletExtraArgs\."

ALREADY_SO = _any(
    (r"\w+\.", r"metadata\..* \w+\.extraVolumes=.*"),
    (_FLAG, r"""
        enable-aggregator-routing=true allow-privileged=true enable-bootstrap-token-auth=true
        allocate-node-cidrs=true use-service-account-credentials=true cloud-provider=
        service-account-(signing-)?key-file=/etc/kubernetes/pki/sa\.(key|pub)
        cluster-signing-(cert|key)-file=/etc/kubernetes/pki/ca\.(crt|key)
        client-ca-file=/etc/kubernetes/pki/ca\.crt service-account-lookup=true
        audit-log-format=json
    """),
    (_API, "authorization-mode=(Node,RBAC|RBAC,Node|RBAC) bind-address=0.0.0.0"),
    (_KUBELET, """
        authorization-mode=Webhook authentication-token-webhook=true anonymous-auth=false
        read-only-port=0
    """),
    (r"KubeletConfiguration\.", r"""
        authorization\.mode=Webhook authentication\.webhook\.enabled=true readOnlyPort=0
        authentication\.anonymous\.enabled=false (cpu|topology)ManagerPolicy=none
    """),
)  # fmt: skip
"""As `PATH=VALUE`: what Podling does anyway."""

TUNING = _any(
    (_FLAG, """
        v vmodule log.* (contention-)?profiling kube-api-.* leader-elect.* tracing-config-file
    """),
    (_API, """
        max-(mutating-)?requests-inflight .*watch-cache.* etcd-(compaction|count|db).* event-ttl
        (min-)?request-timeout goaway-chance http2-.* delete-collection-workers shutdown-.*
        enable-priority-and-fairness kubelet-(preferred-address-types|timeout)
        audit-(log|webhook)-(max.*|batch-.*|mode|compress|initial-backoff|truncate-.*)
        default-.*-toleration-seconds enable-aggregator-routing
    """),
    (_MANAGERS, """
        concurrent.* .*-period .*-timeout .*-qps .*-burst .*eviction-rate .*-threshold
        horizontal-pod-autoscaler-.*(stabilization|delay) enable-hostpath-provisioner
        node-cidr-mask-size(-ipv4)?
    """),
    (_KUBELET, """
        fail-(swap-on|cgroupv1) .*cgroup.* .*-frequency .*-interval .*-period .*-timeout .*-qps
        .*-burst image-gc-.* eviction-.* container-log-.* serialize-image-pulls max-open-files
        pod-infra-container-image container-runtime.* rotate-certificates protect-kernel-defaults
    """),
    (r"KubeletConfiguration\.", r"""
        failSwapOn memorySwap\..* .*[cC]group.* \w+(Frequency|Period|Timeout|QPS|Burst)
        image\w*G[Cc]\w+ eviction.* containerLog\w+ \w+ImagePulls (logging|tracing)\..* maxOpenFiles
        nodeLeaseDurationSeconds nodeStatusMaxImages rotateCertificates protectKernelDefaults
        \w+ChangeDetectionStrategy enable\w*Profiling\w* crashLoopBackOff\..*
    """),
    (r"KubeProxyConfiguration\.", r"""
        mode (conntrack|ipvs|logging|clientConnection)\..* .*[sS]yncPeriod oomScoreAdj
    """),
    (r"ClusterConfiguration\.", r"""
        etcd\.local\..* (dns\.)?image(Repository|Tag) apiServer\.timeoutForControlPlane clusterName
    """),
    (r"(Init|Join)Configuration\.", r"""
        timeouts\..* discovery\.timeout
        nodeRegistration\.(criSocket|ignorePreflightErrors|imagePull\w+)
    """),
)  # fmt: skip
"""What only affects the speed, the limits or the logs of a component."""

NOTED = {
    _any(
        (_MANAGERS, "(bind-)?address (secure-)?port authorization-always-allow-paths"),
        (_FLAG, "listen-metrics-urls"),
        (r"KubeProxyConfiguration\.", "(metrics|healthz)BindAddress"),
    ): "this component has no port of its own to scrape",
    _any(
        (_KUBELET, "authorization-mode anonymous-auth read-only-port"),
        (r"KubeletConfiguration\.", r"authorization\.mode authentication\.anonymous\.enabled"),
        (r"KubeletConfiguration\.", "readOnlyPort"),
    ): "kubelets answer only authorized clients",
    _any(
        (_KUBELET, "rotate-server-certificates"), (r"KubeletConfiguration\.", "serverTLSBootstrap")
    ): "the cluster's CA has signed the kubelets' certificates, so there is no request to approve",
    _any(
        (_KUBELET, "resolv-conf"), (r"KubeletConfiguration\.", "resolvConf")
    ): "nodes use the machine's /etc/resolv.conf",
    _any((r"ClusterConfiguration\.", "kubernetesVersion")): "the image's tag selects the version",
}
"""What Podling does otherwise, in such a way that a test which depends on it fails."""
