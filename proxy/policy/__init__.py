"""NetworkPolicies: what they mean, and keeping a node's rules up to date with them.

`policies` parses them, `compiler` and `frontends` turn them into `firewall.packet_rules`, and
`explanations` puts verdicts into words; all four are pure. `enforcer` follows the API on a node.
"""
