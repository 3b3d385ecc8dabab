"""Project users: accounts that may deploy one project and do nothing else.

`rights` makes their ServiceAccount, Role and RoleBinding, and `accounts` creates, lists and revokes
them. Admission and the nodes enforce the limits that RBAC cannot express.
"""
