"""`podling ui`: a local web server that shows a cluster, of which it is an ordinary client.

`page` has what runs in the browser. Each package in `views` serves one of its views.
"""
