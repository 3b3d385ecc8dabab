"""What a newcomer does first, in the places that give Podling no privileges."""

import os

import pytest

from tests.docs.guide_runner import Reader
from tests.places.bundle import CHECKOUT
from tests.places.catalog import PLACES
from tests.places.visit import visit

pytestmark = pytest.mark.e2e

GUIDE = (CHECKOUT / "docs/guide/getting-started.md").read_text()
USUAL_EXPORT = "$ export KUBECONFIG=~/.podling/kubeconfig"
PRINTED_EXPORT = """$ eval "$(podling up | grep 'export KUBECONFIG')" """
SHOP = f"""
```console
$ podling up --replicas 1
{PRINTED_EXPORT}
$ kubectl apply -k {CHECKOUT}/examples/flawed-shop/correct
$ kubectl rollout status deployment/web
```
"""
DRILL = """
```console
$ podling chaos drill -n default --url http://web:8080/ --only evict
No findings. Drills: 1 passed, in 9 s.
```
"""
KILL = """
```console
$ NODE=$(kubectl get pods -l app=web -o jsonpath='{.items[0].spec.nodeName}')
$ podling chaos kill $NODE
$ kubectl get pods -l app=web --field-selector spec.nodeName!=$NODE | grep -c '1/1 *Running'
2
$ curl -sf http://$(kubectl get service web -o jsonpath='{.spec.clusterIP}'):8080
```
"""
FIXTURES = """
```python
# test_fixtures.py
import pytest

def test_in_memory(podling_api):
    podling_api.kubectl("create", "deployment", "web", "--image=nginx")
    podling_api.wait_for("deployment/web", "Available")

@pytest.mark.podling(replicas=1, nodes=1)
def test_with_real_pods(podling_cluster):
    podling_cluster.kubectl("create", "job", "greet", "--image=busybox", "--", "echo", "hello")
    podling_cluster.wait_for("job/greet", "Complete")
    assert "hello" in podling_cluster.kubectl("logs", "job/greet")
```

```console
$ pytest -q test_fixtures.py
2 passed in 5s
```
"""


@pytest.fixture(params=["container-root", "container-user", "ubuntu"])
def place(request):
    return PLACES[request.param]


@pytest.fixture
def reader(place, tmp_path):
    with visit(place, [tmp_path]) as prefix:
        reader = Reader(tmp_path, {}, prefix)
        reader.copy_example("greeter")
        for path in (tmp_path, *tmp_path.rglob("*")):
            os.chown(path, place.user, place.user)
        yield reader


@pytest.mark.ci_root(only=["ubuntu"])
@pytest.mark.timeout(400)
def test_getting_started(place, reader):
    reader.follow(GUIDE if place.home else GUIDE.replace(USUAL_EXPORT, PRINTED_EXPORT))


@pytest.mark.release
def test_an_application_passes_a_drill_and_survives_a_killed_node(reader):
    reader.follow(SHOP + DRILL + KILL)


@pytest.mark.ci_root(only=["container-user"])
def test_both_pytest_fixtures_work(reader):
    reader.follow(FIXTURES)
