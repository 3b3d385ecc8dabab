"""The users who may deploy one project and do nothing else.

`rights` has their objects, and `accounts` creates, lists and revokes them. The API server's
admission and the nodes enforce the limits that RBAC cannot express.
"""
