"""The Kubernetes library of all components: kinds, schemas, patches, CEL, client and informers.

It serves nothing, and imports no Podling package but `aiokit`. A file belongs here if it implements
Kubernetes' formats or rules without depending on the component that uses them.
"""
