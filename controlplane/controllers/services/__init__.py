"""Controllers of what is behind Services: EndpointSlices, Endpoints, and their mirroring."""
