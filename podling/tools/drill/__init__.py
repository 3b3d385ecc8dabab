"""Drills, which put a user's application through faults and say why it drops requests or data.

`runner` goes through the `drills`, and `round_runner` carries out each round under the `load` of a
`client` pod and of `command_loops`. The `observer` and the `inspector` fill a `record`. From that,
`evidence` tells whether the round proves anything, and `causes` leads to the `findings` and their
`remedies`. The `tally` adds the rounds up to the `report`.
"""
