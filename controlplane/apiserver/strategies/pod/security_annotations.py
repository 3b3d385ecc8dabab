"""The legacy annotations that named seccomp and AppArmor profiles before security contexts did.

Source: kube-apiserver's `ValidateSeccompPodAnnotations`, `ValidateAppArmorPodAnnotations` and
`applyAppArmorVersionSkew`, texts included.
"""

from podling.controlplane.apiserver.strategies.pod.mount_validation import relative_path
from podling.controlplane.apiserver.strategies.validation.rules import value_at
from podling.kube.objects import meta
from podling.kube.objects.errors import FieldError
from podling.kube.objects.filling import section
from podling.kube.objects.meta import Object
from podling.kube.objects.pod_defaults import containers_with_paths

POD_SECCOMP = "seccomp.security.alpha.kubernetes.io/pod"
SECCOMP = "container.seccomp.security.alpha.kubernetes.io/"
APP_ARMOR = "container.apparmor.security.beta.kubernetes.io/"
"""The prefix of the AppArmor annotation, which a container's name follows, as with SECCOMP."""

_LOCALHOST = "localhost/"
_APP_ARMOR_TYPES = {"runtime/default": "RuntimeDefault", "unconfined": "Unconfined"}
_SECCOMP_TYPES = {**_APP_ARMOR_TYPES, "docker/default": "RuntimeDefault"}
_SECCOMP_FIELD = "securityContext.seccompProfile"
_APP_ARMOR_FIELD = "securityContext.appArmorProfile"


def validate_profile_annotation(key: str, value: str, path: str) -> list[FieldError]:
    """Validate one annotation at `path`, if it names a seccomp or AppArmor profile."""
    if key == POD_SECCOMP or key.startswith(SECCOMP):
        if profile := _profile(value, _SECCOMP_TYPES):
            return relative_path(profile.get("localhostProfile", ""), f"{path}.{key}")
        return [FieldError.invalid(f"{path}.{key}", value, "must be a valid seccomp profile")]
    if key.startswith(APP_ARMOR) and value and not _profile(value, _APP_ARMOR_TYPES):
        text = f'invalid AppArmor profile name: "{value}"'
        return [FieldError.invalid(f"{path}[{key}]", value, text)]
    return []


def validate_profiles_match(pod: Object, path: str) -> list[FieldError]:
    """Check that profile annotations and fields agree, in a pod or template with spec at `path`."""
    annotations, spec = meta.annotations(pod), pod.get("spec") or {}
    if not annotations:
        return []
    errors = _mismatch("seccomp", annotations.get(POD_SECCOMP), spec, path)
    for container, where in containers_with_paths(spec, path):
        name = container.get("name", "")
        errors += _mismatch("seccomp", annotations.get(SECCOMP + name), container, where)
        holder = container if value_at(container, _APP_ARMOR_FIELD) else spec
        errors += _mismatch("apparmor", annotations.get(APP_ARMOR + name), holder, where)
    return errors


def copy_app_armor_to_fields(pod: Object) -> None:
    """Copy a new pod's AppArmor annotations into its containers' fields, which kubelets read."""
    annotations, spec = meta.annotations(pod), pod["spec"]
    if not annotations or value_at(spec, "os.name") == "windows":
        return
    for container, _ in containers_with_paths(spec, "spec"):
        profile = _profile(annotations.get(APP_ARMOR + container["name"], ""), _APP_ARMOR_TYPES)
        is_valid = profile and profile.get("localhostProfile") != ""
        if is_valid and profile != value_at(spec, _APP_ARMOR_FIELD):
            section(container, "securityContext").setdefault("appArmorProfile", profile)


def profile_warnings(pod: Object, path: str) -> list[str]:
    """Return warnings about the deprecated profile annotations, at `path`, of a pod or template."""
    found = []
    for key in meta.annotations(pod):
        if key == POD_SECCOMP or key.startswith(SECCOMP):
            text = 'non-functional in v1.27+; use the "seccompProfile" field instead'
            found.append(f"{path}[{key}]: {text}")
        elif key.startswith(APP_ARMOR):
            text = 'deprecated since v1.30; use the "appArmorProfile" field instead'
            found.append(f"{path}[{key}]: {text}")
    return found


def _profile(annotation: str, types: dict[str, str]) -> Object:
    """Convert a profile annotation to its field form; return an empty one if it names no
    profile.
    """
    if annotation.startswith(_LOCALHOST):
        return {"type": "Localhost", "localhostProfile": annotation.removeprefix(_LOCALHOST)}
    return {"type": types[annotation]} if annotation in types else {}


def _mismatch(module: str, annotation: str | None, holder: Object, path: str) -> list[FieldError]:
    field = _SECCOMP_FIELD if module == "seccomp" else _APP_ARMOR_FIELD
    if annotation is None or not (given := value_at(holder, field)):
        return []
    annotated = _profile(annotation, _SECCOMP_TYPES)
    for part, called in (("type", "type"), ("localhostProfile", "profile")):
        if annotated.get(part) != given.get(part):
            text = f"{module} {called} in annotation and field must match"
            return [FieldError.forbidden(f"{path}.{field}.{part}", text)]
    return []
