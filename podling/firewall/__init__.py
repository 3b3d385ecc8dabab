"""Rules about which addresses may connect to which, and the sets of addresses in them. Pure.

`podling.proxy` compiles NetworkPolicies to these rules, and enforces them with `podling.node`.
"""
