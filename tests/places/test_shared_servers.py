"""A cluster works in the homes and locales that a university's or a company's server has."""

import os

import pytest

from tests.docs.guide_runner import Reader
from tests.node.images import made_images
from tests.places.catalog import PLACES
from tests.places.visit import visit

pytestmark = pytest.mark.e2e

UP = """
```console
$ podling up --replicas 1 --nodes 1
{says}
$ export KUBECONFIG=~/.podling/kubeconfig
```
"""
NGINX = """
```console
$ kubectl create deployment web --image=nginx
$ kubectl expose deployment web --port=8080 --target-port=80
$ curl -s http://$(kubectl get service web -o jsonpath='{.spec.clusterIP}'):8080
<h1>Welcome to nginx!</h1>
```
"""
TEXT = r"""
```yaml
# text.yaml
apiVersion: v1
kind: ConfigMap
metadata: {name: text}
data: {key: found}
---
apiVersion: v1
kind: Pod
metadata: {name: text}
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - name: main
    image: busybox
    command: [sh, -c, 'echo "$WORD €" $(cat /tür/süß ../grüße) $(pwd); sleep 600']
    workingDir: /tür
    env: [{name: WORD, value: ü}]
    volumeMounts:
    - {name: text, mountPath: /tür}
    - {name: text, mountPath: /grüße, subPath: süß}
  volumes:
  - {name: text, configMap: {name: text, items: [{key: key, path: süß}]}}
```

```console
$ kubectl apply -f text.yaml
$ kubectl logs text
ü € foundfound /tür
$ kubectl exec text -- cat /tür/süß
found
```
"""
CLEANED_MEMORY = """
```yaml
# memory.yaml
apiVersion: v1
kind: Pod
metadata: {name: memory}
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - name: main
    image: busybox
    command: [sh, -c, 'touch /a/here /b/here; ls /b; while [ -e /a/here ]; do sleep 0.1; done']
    volumeMounts: [{name: a, mountPath: /a}, {name: b, mountPath: /b}]
  volumes: [{name: a, emptyDir: {medium: Memory}}, {name: b, emptyDir: {medium: Memory}}]
```

```console
$ kubectl apply -f memory.yaml
$ kubectl logs memory
here
$ rm -r /dev/shm/*
$ kubectl get pod memory -o jsonpath='{..restartCount} {..ready}'
1 true
$ kubectl logs memory
here
```
"""
IMAGE = """
```console
$ podling image load image
$ kubectl run layers --image=example.test/layers:1 --restart=Never -- sh -c 'echo /data/* /old/*'
$ kubectl logs layers
/data/kept /old/new
```
"""
PURGE = """
```console
$ podling down --purge
$ test ! -e ~/.podling
```
"""


def follow(name, directory, *parts):
    place = PLACES[name]
    with visit(place, [directory]) as prefix:
        reader = Reader(directory, {}, prefix)
        for path in (directory, *directory.rglob("*")):
            os.chown(path, place.user, place.user)
        reader.follow("".join(parts))


@pytest.mark.ci_root
def test_a_latin_1_locale_a_noexec_home_and_a_cleaned_dev_shm(tmp_path):
    up = UP.format(says="  the cluster's directory is mounted noexec, so programs in volumes ...")
    follow("shared-server", tmp_path, up, TEXT, CLEANED_MEMORY, NGINX)


@pytest.mark.ci_root
def test_a_network_home_without_extended_attributes(tmp_path):
    lower = made_images.layer({"data/kept": b"", "data/gone": b"", "old/hidden": b""})
    upper = made_images.layer({"data/.wh.gone": b"", "old/.wh..wh..opq": b"", "old/new": b""})
    image = made_images.image([made_images.programs("sh"), lower, upper])
    made_images.write_layout(tmp_path / "image", {"example.test/layers:1": image})
    follow("network-home", tmp_path, UP.format(says=""), IMAGE, NGINX, PURGE)
