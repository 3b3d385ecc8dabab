"""The search for an operator's bugs.

The `explorer` runs a `scenario` without faults, and learns a `baseline` from that. The `search`
makes one of the `trials` for each of the `schedules`, and has `confirmation` repeat those that
differed. The `verdicts` follow from their results. Each `run` has a `journal`, from which come its
`states` and its `history`.
"""
