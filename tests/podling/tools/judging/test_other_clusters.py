"""Commands that name another cluster are refused, and ordinary ones are not."""

import pytest

from podling.tools.judging.commands import CommandError, refuse_other_clusters


@pytest.mark.parametrize(
    ("command", "named"),
    [
        ("kubectl --context prod apply -f x", "--context"),
        ("kubectl apply -f x --kubeconfig=/home/me/config", "--kubeconfig"),
        ("kubectl -s https://prod get pods", "-s"),
        ("podling kubectl get pods -shttps://prod", "-shttps://prod"),
        ("kubectl --cluster=prod get pods", "--cluster"),
        ("helm upgrade shop . --kube-context prod", "--kube-context"),
        ("helm list --kube-apiserver https://prod", "--kube-apiserver"),
        (["./manager", "-kubeconfig", "other"], "-kubeconfig"),
        (["./manager", "-master=https://prod"], "-master"),
        (["kopf", "run", "--server", "prod"], "--server"),
        ("KUBECONFIG=other kubectl get pods", "setting KUBECONFIG"),
        ("export KUBECONFIG=$KUBECONFIG:other; make deploy", "setting KUBECONFIG"),
        ("make deploy HELM_KUBECONTEXT=prod", "setting HELM_KUBECONTEXT"),
        (["env", "KUBECONFIG=", "./manager"], "setting KUBECONFIG"),
        ("unset KUBECONFIG\nkubectl get pods", "unsetting KUBECONFIG"),
        ("env -u KUBECONFIG kubectl get pods", "unsetting KUBECONFIG"),
        ("env -i kubectl get pods", "env -i"),
        ("podling --dir ~/.podling kubectl get pods", "podling --dir"),
        (["bash", "-ec", "cd x&&sh -c 'kubectl --context=prod get pods'"], "--context"),
        ('echo "$(kubectl --context prod get pods)"', "--context"),
        ("echo hello|kubectl \\\n --context prod apply -f -", "--context"),
        ("kubectl --context prod apply -f - <<EOF\nkind: Pod\nEOF", "--context"),
        ("kubectl --context prod get pods # don't", "--context"),
        ("kubectl logs etcdctl --cluster prod", "--cluster"),
        ("etcdctl lock deploy ./manager --cluster prod", "--cluster"),
        ("etcdctl watch key -- ./manager --cluster prod", "--cluster"),
        ('etcdctl put key "$(kubectl --cluster prod get pods)"', "--cluster"),
        ("etcdctl endpoint health --cluster && ./manager --cluster prod", "--cluster"),
        ("CLIENT=/bin/etcdctl ./manager --cluster prod", "--cluster"),
    ],
)
def test_a_command_that_names_a_cluster_is_refused(command, named):
    with pytest.raises(CommandError) as refused:
        refuse_other_clusters(command)
    assert str(refused.value).startswith(f"{named} could lead to another cluster")


@pytest.mark.parametrize(
    "command",
    [
        "kubectl apply --server-side -f x",
        "kubectl get pods | curl -s -d @- localhost; sleep 1",
        "helm install shop . --set server=x --set KUBECONFIG=/etc/config",
        "kubectl set env deployment/web KUBECONFIG=/etc/config",
        "kubectl exec cache -- redis-cli --cluster check -s x",
        "etcdctl endpoint health --cluster",
        "until ETCDCTL_API=3 timeout 5s /bin/etcdctl endpoint status --cluster=true; do :; done",
        ["sh", "-c", "env A=b valkey-cli --cluster check cache:6379"],
        "nats --server nats://queue pub a b",
        "kubectl get pods | grep --context 3 web",
        "kubectl apply -f - <<'EOF'\nargs:\n  - --server=db\nEOF\n",
        "# without --context\nkubectl get pods",
        './manager --kubeconfig "$KUBECONFIG" --cluster-domain=local',
        ["./manager", "--kubeconfig={kubeconfig}"],
        ["kubectl", "annotate", "pod/web", "note=use --context here"],
        ["python", "-c", "print('--server')"],
    ],
)
def test_an_ordinary_command_is_accepted(command):
    assert refuse_other_clusters(command) is None
