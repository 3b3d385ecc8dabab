"""Gives PostgreSQL a synchronous standby on another machine, and promotes it when needed.

PostgreSQL does the replicating. The agents of the two machines only decide the roles, which
`kube.objects.database_roles` records. `docs/internals/decisions/42-standbys.md` argues the rules.

plan            the pure machine that decides each step of both sides
keepers         the agent's component, which runs a `keeper` for each database of its machine
primary         the driver on the primary's machine
standby         the driver on a standby's machine
records         a database's objects in the API
machine         this machine's directories and containers, and the other machines' agents
postgres        a server in its container, and its files
queries         the SQL, and `configuration` the settings, that `postgres` uses
data_directory  safe access to files that a pod can change
standby_pods    the pods that build and run a standby
succession      makes a promoted standby's pod the application's database
sending         the process that makes a `base_backup` for a backup, through `container_output`
restored        makes a server that comes out of a backup a lone primary
alone           lets a primary commit without its standby, when a person says so
"""
