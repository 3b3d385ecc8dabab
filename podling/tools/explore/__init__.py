"""The search for an operator's bugs.

The `explorer` runs a `scenario` without faults, and learns a baseline from that. A `search` then
tries schedules, and `confirmation` repeats those whose result differed. A schedule is one test
case: a fault at one moment, a change of one spec field, or a trial (an everyday event such as the
deletion of a child object). The folders are the stages of a schedule: planning, running, trying,
observing, comparing and reporting.
"""
