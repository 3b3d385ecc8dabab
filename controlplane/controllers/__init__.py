"""The controllers: level-triggered loops that take a key, read the cache, plan, act and write
status.

The files here are shared by all controllers, and the subpackages hold the controllers, by area.
Each controller consists of pure `plan_*` functions that decide, and a thin class that carries out
their plans. Nothing here talks to a store, a node or another component except through the API, and
nothing mutates an object that it read from an informer's cache.

A loop belongs here if it moves the current state toward the desired state. Placing pods is the
scheduler's job, and running them is the kubelet's.
"""
