"""The Kubernetes library of all components: kinds, selectors, patches, client, informer, queue.

It serves nothing and imports no Podling package but `aiokit`. A file belongs here if a scheduler, a
controller, a kubelet and a proxy could all use it.
"""
