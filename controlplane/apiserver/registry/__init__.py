"""The write pipeline that every create, update and delete of every kind goes through.

`registry` defines the order of the steps, and `call` the state of a request. `write_steps` defaults
and validates, `write_hooks` allocates shared resources, and `object_meta`, `patching` and
`deletion` are pure rules. Rules for a single kind belong in `strategies`.
"""
