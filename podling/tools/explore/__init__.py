"""The search for an operator's bugs.

The `explorer` runs a `scenario` without faults, and learns a baseline from that. A `search` then
tries schedules, and `confirmation` repeats those whose result differed. A schedule is one test
case: a fault at one moment, a change of one spec field, or a trial (an everyday event such as the
deletion of a child object). The folders are the stages of a schedule: planning, running, trying,
observing, comparing and reporting.

The rules in docs/reference/explore.md have these reasons:

* Writes that change nothing get no fault, because their number depends on timing.
* Each run without faults skips a different number of revisions, so that a copied resource version
  counts as random.
* The explorer's clock slows down with the machine, since fixed timeouts give false alarms under
  load. It measures the operator's back-off, which takes milliseconds in Go and a minute in kopf.
* It waits for back-offs in real time. An extra event would hide a forgotten retry, and a faster
  clock does not work for Go programs.
* A conflict comes with an event, as a real one does, and many controllers rely on that event.
* `old-view` spares uncached reads, which a real server that is behind answers from the store.
"""
