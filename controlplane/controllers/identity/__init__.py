"""Controllers of credentials and roles: certificates, token Secrets, cluster-info, aggregation."""
