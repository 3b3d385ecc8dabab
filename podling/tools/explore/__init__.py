"""The search for an operator's bugs.

The `explorer` runs a `scenario` without faults, and learns a baseline from that. A `search` then
tries schedules, first the trials and then the faults, and has `confirmation` repeat those that
differed. The folders are the stages of a schedule: planning, running, trying, observing, comparing
and reporting.
"""
