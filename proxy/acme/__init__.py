"""Gets and renews the certificates of Ingresses by ACME, in the leading replica.

`wishes`, `records`, `budget` and `obstacles` decide, and are pure. `controller` follows the
Ingresses, `issuer` keeps one Secret valid, and `ordering` takes one order to its end.

A challenge needs no state on the nodes. Its answer is the token and the thumbprint of the account's
key, which the controller writes on the Ingress. Only the holder of that key can use the answer.
"""
