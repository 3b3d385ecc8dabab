"""The status of one project, which the API server computes for `podling project status`.

    report          the answer, and the client's request for it
    gathering       reads the cluster with an administrator's rights, and fills the report
    standing        the release, its services, and how what runs differs from it
    findings        keeps the diagnosis to what a read-only user may know and do
    certificates    the domains
    copies          the volumes

A read-only user may read the report, but no object. So it has no value of a variable, no text of a
manifest, and nothing about another project.
"""
