"""What a project's user may not write, although RBAC lets them write objects of that kind.

`pods`, `services`, `hosts` and `stored_data` are the pure rules, and `judge` gives them what they
need to know of the cluster. They list what is allowed, so a field or an annotation that is added to
Podling later is refused until somebody has thought about it.

A user may keep what an administrator has put into an object. Otherwise a failed release could not
go back to an administrator's.
"""
