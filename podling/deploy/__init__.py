"""`podling deploy` and `podling project`: from a folder to running services, release by release.

`reading` turns a folder into the `model`, and `manifests` turns that into objects. `releases` has
the records that the cluster keeps of them, and `rollouts` plans the way to a release, takes the
steps and judges the result. `releaser` and `runner` join these, and reach a cluster as a `target`.
"""
