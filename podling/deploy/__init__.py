"""`podling deploy` and `podling project`: turns a folder into running services, in releases.

`reading` parses a folder into the `model`, and `manifests` turns that into Kubernetes objects.
`releases` has the records that the cluster keeps of each release. `rollouts` plans the steps to a
release, runs them and judges the result. `releaser` and `runner` drive all of these, and talk to a
cluster through a `target`.
"""
