"""The replicated authorization state: users, roles and key ranges (etcd: server/auth).

The tokens that a member knows are here too. Like the rest of the machine, this package is pure;
passwords are hashed before they get here.
"""
