"""Controllers of Services: EndpointSlices, Endpoints, mirroring, load balancers, ServiceCIDRs."""
