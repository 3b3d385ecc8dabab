"""The control loops: level-triggered, key in, read the cache, plan, act, write status.

The files here are shared by all controllers; the folders hold the controllers, by area.

Each controller consists of `plan_*` functions that decide, pure, and a thin class that acts on
what they say. Nothing here talks to a store, a node or another component but through the API, and
nothing mutates an object that it read from an informer's cache.

What may live here: loops that move the current state towards the desired state. Placing pods is the
scheduler's, running them the node agent's.
"""
