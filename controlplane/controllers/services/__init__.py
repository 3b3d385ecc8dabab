"""Controllers of Services: EndpointSlices, Endpoints, their mirroring, and load balancer
addresses.
"""
