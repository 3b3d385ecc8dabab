"""Validation of probes and lifecycle hooks."""

import re

from podling.controlplane.apiserver.strategies.validation import values_validation
from podling.controlplane.apiserver.strategies.validation.rules import recent
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

_NUMBERS = (
    "initialDelaySeconds", "timeoutSeconds", "periodSeconds", "successThreshold",
    "failureThreshold",
)  # fmt: skip
_HEADER = re.compile("[-A-Za-z0-9]+")
_HEADER_TEXT = (
    "a valid HTTP header must consist of alphanumeric characters or '-' (e.g. 'X-Header-Name', "
    f"regex used for validation is '{_HEADER.pattern}')"
)
_LINUX_SIGNALS = sorted(
    f"SIG{name}"
    for name in (
        "ABRT", "ALRM", "BUS", "CHLD", "CLD", "CONT", "FPE", "HUP", "ILL", "INT", "IO", "IOT",
        "KILL", "PIPE", "POLL", "PROF", "PWR", "QUIT", "RTMAX", "RTMIN", "SEGV", "STKFLT", "STOP",
        "SYS", "TERM", "TRAP", "TSTP", "TTIN", "TTOU", "URG", "USR1", "USR2", "VTALRM", "WINCH",
        "XCPU", "XFSZ",
        *(f"RTMIN+{offset}" for offset in range(1, 16)),
        *(f"RTMAX-{offset}" for offset in range(1, 15)),
    )
)  # fmt: skip
_PROBE_HANDLERS = ("exec", "httpGet", "tcpSocket", "grpc")
_HOOK_HANDLERS = ("exec", "httpGet", "tcpSocket", "sleep")


def validate_probe(probe: Object, path: str, field: str) -> list[FieldError]:
    """Validate a probe. `field` is its name in the container, which decides what it may set."""
    errors = _validate_handler(probe, path, _PROBE_HANDLERS)
    for number in _NUMBERS:
        errors += values_validation.not_negative(probe, number, path)
    grace = probe.get("terminationGracePeriodSeconds")
    if field == "readinessProbe":
        if grace is not None:
            text = "must not be set for readinessProbes"
            errors.append(FieldError.invalid(f"{path}.terminationGracePeriodSeconds", grace, text))
        return errors
    if grace is not None and grace <= 0:
        text = "must be greater than 0"
        errors.append(FieldError.invalid(f"{path}.terminationGracePeriodSeconds", grace, text))
    if (threshold := probe.get("successThreshold", 1)) != 1:
        errors.append(FieldError.invalid(f"{path}.successThreshold", threshold, "must be 1"))
    return errors


def validate_lifecycle(lifecycle: Object, path: str, spec: Object) -> list[FieldError]:
    """Validate the postStart and preStop hooks of a container in the pod `spec`."""
    errors, period = [], spec.get("terminationGracePeriodSeconds")
    for hook in ("postStart", "preStop"):
        if (handler := lifecycle.get(hook)) is not None:
            errors += _validate_handler(handler, f"{path}.{hook}", _HOOK_HANDLERS)
            seconds = (handler.get("sleep") or {}).get("seconds") or 0
            if period is not None and not 0 <= seconds <= period:
                text = (
                    f"must be non-negative and less than terminationGracePeriodSeconds ({period})"
                )
                errors.append(FieldError.invalid(f"{path}.{hook}.sleep", seconds, text))
    if (signal := lifecycle.get("stopSignal")) is not None:
        errors += recent(_validate_signal(signal, f"{path}.stopSignal", spec))
    return errors


def _validate_signal(signal: str, path: str, spec: Object) -> list[FieldError]:
    if not (system := (spec.get("os") or {}).get("name")):
        text = "may not be set for containers with empty `spec.os.name`"
        return [FieldError.forbidden(path, text)]
    signals = ("SIGKILL", "SIGTERM") if system == "windows" else _LINUX_SIGNALS
    return [] if signal in signals else [FieldError.not_supported(path, signal, signals)]


def _validate_handler(holder: Object, path: str, known: tuple[str, ...]) -> list[FieldError]:
    given = [field for field in known if holder.get(field) is not None]
    if not given:
        return [FieldError.required(path, "must specify a handler type")]
    text = "may not specify more than 1 handler type"
    errors = [FieldError.forbidden(f"{path}.{field}", text) for field in given[1:]]
    field = given[0]
    handler, where = holder[field], f"{path}.{field}"
    if field == "exec":
        if not handler.get("command"):
            errors.append(FieldError.required(f"{where}.command"))
    elif field == "httpGet":
        errors += _validate_http_get(handler, where)
    elif field == "tcpSocket":
        errors += values_validation.port_number_or_name(handler.get("port"), f"{where}.port")
    elif field == "grpc":
        errors += values_validation.port_number(handler.get("port") or 0, f"{where}.port")
    return errors


def _validate_http_get(handler: Object, path: str) -> list[FieldError]:
    errors = []
    if not handler.get("path"):
        errors.append(FieldError.required(f"{path}.path"))
    errors += values_validation.port_number_or_name(handler.get("port"), f"{path}.port")
    errors += values_validation.one_of(handler, "scheme", ("HTTP", "HTTPS"), path)
    for header in handler.get("httpHeaders") or ():
        if not _HEADER.fullmatch(name := header.get("name") or ""):
            errors.append(FieldError.invalid(f"{path}.httpHeaders", name, _HEADER_TEXT))
    return errors
