"""Drills, which put a user's application through faults and say why it drops requests or data.

`runner` goes through the `drills`, and `rehearsal` carries out each round. Requests come from a
`client` pod and from `command_loops`. The `observer` keeps what happens in a `record`, from which
`causes` makes the `findings`. The `tally` adds the rounds up to the `report`.
"""
