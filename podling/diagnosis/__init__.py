"""Says why a user's application does not work, for `podling status`, the page and the drills. Pure.

    facts        what is known: objects, Events, and the answers to further questions
    workloads    pods, grouped under the object that users edit
    pods/        the rules about a workload's own pods
    network/     the rules about Services, Ingresses, lookups and policies
    objects/     the rules about roles, ConfigMaps, autoscalers and finalizers
    diagnose     runs all rules; `causes` then drops the symptoms
    findings     the result
    problems     the causes and objects of the cluster's own problems

`volume_safety` judges the copies of volumes on several machines, which `local_volumes` reads.
`standbys` does that for the standbys of databases, and `recoveries` for standing orders.
`volume_picture` turns their judgments into rows.

A false finding is worse than a missing one, so a rule stays silent about what may still pass by
itself, and about what it has no evidence for.
"""
