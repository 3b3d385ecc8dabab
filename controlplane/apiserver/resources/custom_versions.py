"""The versions of one CustomResourceDefinition, and how objects pass between them.

As in kube-apiserver, a request works on an object in the request's own version:

    read    prune and default in the version in which the object was stored -> convert -> prune
    write   convert to the storage version -> prune

A conversion adds no defaults. With a webhook, every method that converts blocks.
"""

from collections.abc import Callable, Sequence

from podling.kube.custom import conversion, definition, pruning
from podling.kube.custom.version_schema import DefinitionText, VersionSchema
from podling.kube.objects.meta import Object
from podling.kube.patches import applied_check
from podling.kube.patches.granular import Schema
from podling.kube.patches.other_versions import Untrackable

#: Converts objects to a version, blocking on a webhook. Raises errors.InternalError.
Convert = Callable[[Sequence[Object], str], list[Object]]


class CustomVersions:
    """All versions of a CRD, whether they are served or not. Each is named by its apiVersion."""

    def __init__(self, crd: Object, webhook: Convert | None) -> None:
        group, kind = crd["spec"]["group"], crd["status"]["acceptedNames"]["kind"]
        versions = definition.versions(crd)
        self.text = DefinitionText(crd)
        self.schemas = {
            f"{group}/{each['name']}": VersionSchema(group, kind, each["name"], self.text)
            for each in versions
        }
        self.storage = next(f"{group}/{each['name']}" for each in versions if each.get("storage"))
        self.are_several = len(versions) > 1
        self.waits = webhook is not None and self.are_several
        """Whether a conversion calls the webhook."""
        self._webhook = webhook if self.waits else None

    def restore(self, obj: Object) -> None:
        """Fit a stored object, in place, to the current schema of the version that it has."""
        if obj.get("apiVersion") not in self.schemas:
            if self.waits:
                return  # The webhook may still know the removed version.
            obj["apiVersion"] = self.storage
        self.schemas[obj["apiVersion"]].restore(obj)

    def convert(self, objects: Sequence[Object], api_version: str) -> list[Object]:
        """Convert objects of any version without pruning. Results may share parts with them."""
        if self._webhook is not None:
            return self._webhook(objects, api_version)
        return [conversion.rename(obj, api_version) for obj in objects]

    def fitted(self, objects: Sequence[Object], api_version: str) -> list[Object]:
        """Convert objects, and drop the fields that the version lacks. They are consumed."""
        results = self.convert(objects, api_version)
        for obj, result in zip(objects, results, strict=True):
            if obj.get("apiVersion") != api_version:
                pruning.prune(self.schemas[api_version].node, result)
        return results

    def apply_schema(self, api_version: str) -> Schema:
        """Return the schema by which the fields of a version are managed."""
        schema = self.schemas[api_version]
        return Schema(schema.type_name, schema.find, self._for_manager, is_custom=True)

    def _for_manager(self, obj: Object, api_version: str) -> tuple[Object, Schema]:
        """Convert an object to the version of a field manager. Raises Untrackable.

        As upstream, a field that the version lacks is an error, because nothing is pruned here.
        """
        if api_version not in self.schemas:
            raise Untrackable(f"request to convert CR to an invalid group/version: {api_version}")
        schema = self.apply_schema(api_version)
        if not obj or obj["apiVersion"] == api_version:
            return obj, schema
        (result,) = self.convert([obj], api_version)
        if mistakes := applied_check.mistakes(result, schema):
            raise Untrackable(mistakes)
        return result, schema
