"""Compares the API server with kube-apiserver, without controllers.

    test_boundaries   one field of a valid object at a time gets a boundary value
    test_lives        seeded sequences of writes, with their watch events
    test_admission    webhooks and policies
    manifests         a directory of YAML files, for scripts/compare_api_servers.py

To work on a difference, choose specimens by kind and name:

    TWIN=all SPECIMENS=Service/ pytest --slow -s tests/twin/api/test_boundaries.py
"""
