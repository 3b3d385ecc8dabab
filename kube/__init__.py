"""The Kubernetes library of all components: kinds, schemas, patches, CEL, client and informers.

It serves nothing, and imports no Podling package but `aiokit` and `compat`. A file belongs here if
it implements Kubernetes' formats or rules without depending on the component that uses them.
"""

from podling.compat import old_names

old_names.offer_moved_modules(__name__)
