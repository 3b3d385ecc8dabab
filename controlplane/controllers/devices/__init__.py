"""Controllers that create ResourceClaims for pods, and release them when the pods are done.

Source: kube-controller-manager's resource claim controller.
"""
