"""API Priority and Fairness: classifies requests by FlowSchemas, and queues or refuses them.

Validation of the objects belongs in `strategies`. Source: the Kubernetes document "API Priority and
Fairness".
"""
