"""Compares the API server with kube-apiserver, without controllers.

    test_boundaries   one field of a valid object at a time gets a boundary value
    test_lives        seeded sequences of writes, with their watch events
    test_admission    webhooks and policies
    manifests         a directory of YAML files, for scripts/compare_api_servers.py

`tests/controlplane/apiserver/test_recorded_answers.py` replays the boundary cases without it:

    python -m tests.twin.api.record              after a change to the specimens or the values
    python -m tests.twin.api.replay              prints the differences, and counts the outcomes
    python -m tests.twin.api.replay --tolerate   accepts today's wording and blamed fields

Any other difference needs a line in `excuses`. To see it live, choose specimens by kind and name:

    TWIN=all SPECIMENS=Service/ pytest --slow -s tests/twin/api/test_boundaries.py
"""
