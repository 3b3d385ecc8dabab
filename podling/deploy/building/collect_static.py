"""Finds a Django project that needs `collectstatic`, and makes the command that runs it."""

import re
from collections.abc import Sequence, Set
from pathlib import Path
from typing import Final

SWITCH: Final = "DISABLE_COLLECTSTATIC"
"""The variable that turns the step off, as on Heroku."""
_DEPTH_MAX: Final = 2
_SETS_ROOT: Final = re.compile(rb"(?m)^[^#\n]*(STATIC_ROOT|django_(on_)?heroku)")
_COLLECTED: Final = re.compile(r"(.+)/(staticfiles\.json|admin/js/vendor/xregexp/xregexp\.js)")
"""Matches the manifest, and a file of Django's admin that no project overrides."""
_NAMED_SETTINGS: Final = re.compile(
    r"""(?:DJANGO_SETTINGS_MODULE=|--settings[= ])["']?(\w[\w.]*)"""
)
_SCRIPT: Final = """\
import os
from django.apps import apps
from django.conf import settings
from django.core.files.storage import FileSystemStorage
from django.core.management import call_command

if not (settings.configured or os.environ.get("DJANGO_SETTINGS_MODULE")):
    print("Nothing is collected, because the variable DJANGO_SETTINGS_MODULE is not set.")
    raise SystemExit
copy, root = os.getcwd() + "/", os.path.abspath(settings.STATIC_ROOT or "/") + "/"
for place in ({code_at!r} + "/", "/app/"):
    if root.startswith(place) and not root.startswith(copy):
        settings.STATIC_ROOT = root = copy + root[len(place):]
if not (settings.STATIC_ROOT and apps.is_installed("django.contrib.staticfiles")):
    print("Nothing is collected, because the settings have no STATIC_ROOT.")
elif not root.startswith(copy):
    print("Nothing is collected, because STATIC_ROOT lies outside the project.")
else:
    from django.contrib.staticfiles.storage import staticfiles_storage

    if isinstance(staticfiles_storage, FileSystemStorage):
        call_command("collectstatic", interactive=False)
    else:
        print("Nothing is collected, because the storage is remote. Do that in `release`.")
"""
"""Only the settings know where the files would go, and a build must write nowhere but in its copy.
"""


def manage_script(directory: Path, files: Set[str]) -> str:
    """Return the path of `manage.py` among a directory's packed `files`, or "" if there is none,
    or if no settings name a place for static files. Raises OSError.
    """
    found = (it for it in files if it.count("/") <= _DEPTH_MAX and Path(it).name == "manage.py")
    manage = min(found, key=lambda each: (each.count("/"), each), default="")
    settings = (it for it in files if re.search(r"(settings|conf).*\.py$", it))
    paths = filter(Path.is_file, (directory / each for each in settings))
    return manage if manage and any(_SETS_ROOT.search(it.read_bytes()) for it in paths) else ""


def collected(files: Set[str]) -> str:
    """Return the folder among the packed `files` into which the user has collected, or ""."""
    return min((found[1] for each in files if (found := _COLLECTED.fullmatch(each))), default="")


def settings_of(words: Sequence[str]) -> dict[str, str]:
    """Return the variable for the settings that a service's command names, if it does."""
    found = _NAMED_SETTINGS.search(" ".join(words))
    return {"DJANGO_SETTINGS_MODULE": found[1]} if found else {}


def command(manage: str, code_at: str) -> tuple[str, ...]:
    """Return the command for a project whose code lies at `code_at` in its pods."""
    script = _SCRIPT.format(code_at=code_at)
    return "python", manage, "shell", "--verbosity=0", "--command", script
