"""The Pod Security Standards, and the namespace labels that select them. Pure.

policy       levels, versions and modes, as namespace labels and the configuration give them
findings     a pod as the checks see it, and the wording that they share
baseline     the checks of the level `baseline`
restricted   the further checks of the level `restricted`
standards    which checks make up a level at a version
survey       the warnings about existing pods when a namespace gets a stricter level

The plugin that applies them is `plugins.pod_security`. Source: the Kubernetes documents "Pod
Security Standards" and "Pod Security Admission". Messages have the wording of kube-apiserver.
"""
