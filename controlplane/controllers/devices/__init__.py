"""ResourceClaims before and after the scheduler: created for pods, released when those are done.

Source: kube-controller-manager's resource claim controller.
"""
