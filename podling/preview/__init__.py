"""What a change does to the objects and pods of a cluster, for `podling preview` and for tests.

`state` reads a cluster, and `report` compares two such readings. All else here is pure. The copy in
which a previewed command runs is in `podling.programs.preview`.
"""
