"""Faults that tests inject into the API: the rules, and what they do to requests and watches.

Only `gate` is imported until the path is called or the store has a rule.

The rules run inside the API server, because a proxy in front of it would have to decode every
format, and would know neither the user nor past revisions.

* Rules act before priority and fairness, so that a delayed request holds no seat.
* The replica that sets a rule tells the others, and waits for them. A watch on the keys would cost
  every cluster something, and would not say when all replicas have the rule.
* A stale view is a revision in the store's history, so no copy of the objects is kept.
* Podling's own clients are spared by default, because a test's helpers must see the truth.
* A counted call waits for a write to the store, which changes its timing a little.
"""
