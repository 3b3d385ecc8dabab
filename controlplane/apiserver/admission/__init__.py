"""Admission control: the plugins that may change or reject a request.

`attributes` describes a request to the plugins, and `chain` defines what a plugin is and runs them.
`built_in` lists the plugins in order. To add one, write a file in `plugins` and a row in that list.
"""
