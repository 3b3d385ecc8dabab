from typing import Any

import pytest

from podling.kube.custom import definition
from podling.kube.objects.field_errors import FieldError
from tests.kube.custom.definitions import Object, crontab, version

_TOP = "spec.validation.openAPIV3Schema"


def _found(crd: Object, old: Object | None = None) -> list[str]:
    return [str(error) for error in definition.validate(crd, old)]


def _schema_errors(schema: Object) -> list[str]:
    """Of a field with that schema, less the field's own path."""
    whole = {"type": "object", "properties": {"f": schema}}
    found = _found(crontab(versions=[version(schema=whole)]))
    return [text.removeprefix(f"{_TOP}.properties[f].") for text in found]


def test_defaults_are_those_of_upstream() -> None:
    crd = crontab()
    assert crd["spec"]["names"]["singular"] == "crontab"
    assert crd["spec"]["names"]["listKind"] == "CronTabList"
    assert crd["spec"]["conversion"] == {"strategy": "None"}
    assert crd["status"] == {"storedVersions": ["v1"]}
    assert _found(crd) == []


@pytest.mark.parametrize(
    ("spec", "errors"),
    [
        (
            {"group": "example"},
            [
                'metadata.name: Invalid value: "crontabs.stable.example.com": '
                'must be spec.names.plural+"."+spec.group',
                'spec.group: Invalid value: "example": should be a domain with at least one dot',
            ],
        ),
        (
            {"scope": "World"},
            ['spec.scope: Unsupported value: "World": supported values: "Cluster", "Namespaced"'],
        ),
        (
            {"versions": [{"name": "v1", "served": True, "storage": True}]},
            ["spec.versions[0].schema.openAPIV3Schema: Required value"],
        ),
        (
            {"preserveUnknownFields": True},
            [
                "spec.preserveUnknownFields: Invalid value: true: cannot set to true, set "
                "x-kubernetes-preserve-unknown-fields to true in spec.versions[*].schema instead"
            ],
        ),
        (
            {"conversion": {"strategy": "Webhook"}},
            [
                "spec.conversion.webhookClientConfig: Required value: "
                "required when strategy is set to Webhook",
                "spec.conversion.conversionReviewVersions: Required value",
            ],
        ),
        (
            {
                "conversion": {
                    "strategy": "Webhook",
                    "webhook": {
                        "clientConfig": {"url": "http://example.com?a=b"},
                        "conversionReviewVersions": ["v2"],
                    },
                }
            },
            [
                'spec.conversion.webhookClientConfig.url: Invalid value: "http": '
                "'https' is the only allowed URL scheme; desired format: https://host[/path]",
                'spec.conversion.webhookClientConfig.url: Invalid value: "a=b": '
                "query parameters are not permitted in the URL",
                'spec.conversion.conversionReviewVersions: Invalid value: ["v2"]: '
                "must include at least one of v1, v1beta1",
            ],
        ),
    ],
)
def test_the_spec_is_checked(spec: Object, errors: list[str]) -> None:
    assert _found(crontab(**spec)) == errors


def test_one_version_is_stored_and_names_are_unique() -> None:
    both = [version("v2"), version("v2", storage=False)]
    texts = [text.rpartition(": ")[2] for text in _found(crontab(versions=both))]
    assert texts == [
        "must contain unique version names",
        "must have exactly one version marked as storage version",
        "must have at least one stored version",
    ]


def test_what_versions_share_is_complained_about_once_at_the_top() -> None:
    bad = {"type": "object", "properties": {"f": {}}}
    text = ".properties[f].type: Required value: must not be empty for specified object fields"
    shared = crontab(versions=[version(schema=bad), version("v2", schema=bad)])
    assert _found(shared) == [f"{_TOP}{text}"]
    apart = crontab(versions=[version(), version("v2", schema=bad)])
    assert _found(apart) == [f"spec.versions[1].schema.openAPIV3Schema{text}"]


@pytest.mark.parametrize(
    ("schema", "errors"),
    [
        ({"type": "array"}, ["items: Required value: must be specified"]),
        (
            {"type": "string", "anyOf": [{"type": "string"}]},
            ["anyOf[0].type: Forbidden: must be empty to be structural"],
        ),
        (
            {"type": "string", "pattern": "a("},
            [
                'pattern: Invalid value: "a(": must be a valid regular expression, '
                "but isn't: error parsing regexp: missing closing ): `a(`"
            ],
        ),
        (
            {"x-kubernetes-int-or-string": True, "x-kubernetes-preserve-unknown-fields": True},
            [
                "x-kubernetes-preserve-unknown-fields: Invalid value: true: "
                "must be false if x-kubernetes-int-or-string is true"
            ],
        ),
        (
            {"type": "string", "default": 1},
            [
                'default: Invalid value: "integer":  in body must be of type string: "integer"',
            ],
        ),
        (
            {"type": "object", "default": {"a": 1}},
            ['default: Invalid value: {"a":1}: must not have unknown fields'],
        ),
        (
            {"type": "array", "items": {"type": "string"}, "uniqueItems": True},
            [
                "uniqueItems: Forbidden: uniqueItems cannot be set to true "
                "since the runtime complexity becomes quadratic"
            ],
        ),
        (
            {
                "type": "array",
                "items": {"type": "object", "properties": {"name": {"type": "string"}}},
                "x-kubernetes-list-type": "map",
                "x-kubernetes-list-map-keys": ["name"],
            },
            [
                "items.properties[name].default: Required value: this property is in "
                "x-kubernetes-list-map-keys, so it must have a default or be a required property"
            ],
        ),
        (
            {"type": "string", "x-kubernetes-map-type": "atomic"},
            ['type: Invalid value: "string": must be object if x-kubernetes-map-type is specified'],
        ),
        (
            {"type": "string", "$ref": "#/a"},
            ["$ref: Forbidden: $ref is not supported"],
        ),
        (
            {"type": "string", "x-kubernetes-validations": [{"rule": " ", "reason": "Why"}]},
            [
                "x-kubernetes-validations[0].rule: Required value: rule is not specified",
                'x-kubernetes-validations[0].reason: Unsupported value: "Why": supported values: '
                '"FieldValueDuplicate", "FieldValueForbidden", "FieldValueInvalid", '
                '"FieldValueRequired"',
            ],
        ),
    ],
)
def test_schemas_are_structural(schema: Object, errors: list[str]) -> None:
    assert _schema_errors(schema) == errors


def test_the_root_describes_an_object_whose_metadata_is_known() -> None:
    labels = {"type": "object", "properties": {"labels": {"type": "object"}}}
    schema = {"type": "object", "nullable": True, "properties": {"metadata": labels}}
    assert _found(crontab(versions=[version(schema=schema)])) == [
        f"{_TOP}.nullable: Forbidden: nullable cannot be true at the root",
        f"{_TOP}.properties[metadata]: Forbidden: must not specify anything other than name and "
        "generateName, but metadata is implicitly specified",
    ]


def test_what_is_restricted_at_the_root_is_described_there() -> None:
    schema = {"type": "object", "anyOf": [{"properties": {"spec": {"required": ["size"]}}}]}
    assert _found(crontab(versions=[version(schema=schema)])) == [
        f"{_TOP}.properties[spec]: Required value: "
        f"because it is defined in {_TOP}.anyOf[0].properties[spec]"
    ]


def test_a_status_of_its_own_leaves_little_room_beside_it() -> None:
    schema = {"type": "object", "minProperties": 1}
    assert _found(crontab(versions=[version(schema=schema)])) == []
    (text,) = _found(crontab(versions=[version(schema=schema, subresources={"status": {}})]))
    assert text.startswith(
        f'{_TOP}: Invalid value: {{"type":"object","minProperties":1}}: only [Desc'
    )


def test_columns_subresources_and_selectable_fields_are_checked() -> None:
    fields: dict[str, Any] = {
        "additionalPrinterColumns": [{"name": "Spec", "type": "text", "jsonPath": "spec"}],
        "subresources": {"scale": {"specReplicasPath": ".replicas", "statusReplicasPath": ""}},
        "selectableFields": [{"jsonPath": ".spec.cronSpec"}, {"jsonPath": ".spec.colour"}],
    }
    assert _found(crontab(versions=[version(**fields)])) == [
        "spec.subresources.scale.specReplicasPath: "
        'Invalid value: ".replicas": should be a json path under .spec',
        "spec.subresources.scale.statusReplicasPath: Required value",
        "spec.additionalPrinterColumns[0].type: "
        'Invalid value: "text": must be one of boolean,date,integer,number,string',
        "spec.additionalPrinterColumns[0].JSONPath: "
        'Invalid value: "spec": must be a simple json path starting with .',
        'spec.selectableFields[1].jsonPath: Invalid value: ".spec.colour": '
        "is an invalid path: does not refer to a valid field",
    ]


def test_what_storage_depends_on_cannot_change() -> None:
    old = crontab()
    names = {**old["spec"]["names"], "plural": "tabs", "kind": "Tab"}
    changed = crontab(names=names, scope="Cluster")
    plural = 'spec.names.plural: Invalid value: "tabs": field is immutable'
    assert _found(changed, old) == [plural]
    old["status"]["conditions"] = [{"type": "Established", "status": "True"}]
    assert _found(changed, old) == [
        plural,
        'spec.scope: Invalid value: "Cluster": field is immutable',
        'spec.names.kind: Invalid value: "Tab": field is immutable',
    ]


def test_a_version_that_was_stored_cannot_go() -> None:
    crd = crontab()
    crd["spec"]["versions"] = [version("v2", storage=True)]
    definition.set_defaults(crd)
    assert crd["status"]["storedVersions"] == ["v1", "v2"]
    (text,) = _found(crd)
    assert text.startswith(
        'status.storedVersions[0]: Invalid value: "v1": missing from spec.versions'
    )


def test_groups_of_the_community_need_an_approval() -> None:
    crd = crontab(group="example.k8s.io")
    crd["metadata"]["name"] = "crontabs.example.k8s.io"
    (text,) = _found(crd)
    assert text.startswith("metadata.annotations[api-approved.kubernetes.io]: Required value")
    crd["metadata"]["annotations"] = {"api-approved.kubernetes.io": "unapproved, a test"}
    assert _found(crd) == []


def test_cel_rules_are_asked_about_only_in_sound_schemas() -> None:
    def complain(schema: Any, path: str) -> list[FieldError]:
        return [FieldError.invalid(path, "", "rules")]

    assert [error.field for error in definition.validate(crontab(), None, complain)] == [_TOP]
    unsound = crontab(versions=[version(schema={"type": "string"})])
    assert all("rules" not in str(one) for one in definition.validate(unsound, None, complain))


def test_an_established_definition_cannot_get_an_invalid_ca_bundle():
    old, new = crontab(), crontab()
    client = {"url": "https://a.invalid", "caBundle": "Cg=="}
    webhook = {"clientConfig": client, "conversionReviewVersions": ["v1"]}
    new["spec"]["conversion"] = {"strategy": "Webhook", "webhook": webhook}
    assert not definition.validate(new, old)
    old["status"]["conditions"] = [{"type": "Established", "status": "True"}]
    [error] = definition.validate(new, old)
    assert error.field.endswith("caBundle")
