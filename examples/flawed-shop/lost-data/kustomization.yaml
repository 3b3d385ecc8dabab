# The database's file is in an emptyDir, which outlasts a crash but not the pod.
resources: [database.yaml]
configMapGenerator: [{name: database, files: [database.py]}]
