"""Serves `/podling/v1/projects/`, whose requests the API server has already authorized.

dispatch  hands each request to the routes of its topic, which are loaded when first needed
logs      the logs of a project's present and former pods
          (`log_selection` finds those of a release, and `log_merging` asks the nodes)
status    the state of a project
backups   saves and restores a project's volumes

`operate.uploads.routes` serves all other requests.
"""
