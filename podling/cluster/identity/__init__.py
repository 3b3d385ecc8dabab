"""A cluster's certificates, keys and kubeconfigs, and the user's logins to image registries."""
