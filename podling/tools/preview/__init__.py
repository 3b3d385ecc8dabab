"""What a change does to the objects and pods of a cluster, for `podling preview` and for tests.

`state` reads a cluster, and `report` compares two such readings. `sources`, `server` and
`stand_ins` make the in-memory copy in which a previewed command runs. All else here is pure.
"""
