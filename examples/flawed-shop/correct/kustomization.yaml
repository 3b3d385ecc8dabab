# A web server that passes all drills. Each other directory gives it one flaw.
resources: [web.yaml]
configMapGenerator: [{name: web, files: [web.py]}]
