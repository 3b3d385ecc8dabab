"""Serves the kinds that CustomResourceDefinitions define, and deletes their objects with them.

Every API server does this independently, and writes by compare-and-swap.

A CRD becomes the same `Resource` records as a built-in kind, whereas upstream has a separate server
for them.

* The set of served kinds follows the watch cache, so a replica serves a CRD before any of its
  clients can see that it is established. It catches up with the store before it calls a resource
  unknown.
* The cache keeps the stored value beside the served one, so a later default or a restored field
  applies to what was written.
* Conversion webhooks are called outside the cache, so a slow one delays only its own clients.
"""
