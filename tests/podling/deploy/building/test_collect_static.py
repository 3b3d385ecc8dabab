"""A Django project's static files are collected, by the real Django."""

import shutil
import venv
from pathlib import Path

import asgiref
import django
import pytest
import sqlparse

from podling.deploy.building import collect_static
from tests.podling.deploy.building.built_projects import Built
from tests.podling.deploy.packing.made_projects import SITE, write

MANAGE = """
import os
from django.core.management import execute_from_command_line
os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
execute_from_command_line()
"""
SETTINGS = """
import os
SECRET_KEY = os.environ["KEY"]
INSTALLED_APPS = ["django.contrib.staticfiles"]
STATIC_URL, STATICFILES_DIRS = "/static/", ["assets"]
STATIC_ROOT = os.environ.get("ROOT")
"""
SHOP = {"manage.py": MANAGE, "settings.py": SETTINGS, "assets/a.css": "styles"}


@pytest.mark.ci
def test_static_files_are_collected_into_the_project_and_nowhere_else(tmp_path):
    venv.create(tmp_path / "shop/.venv", symlinks=True)
    for each in (Path(it.__file__).parent for it in (django, asgiref, sqlparse)):
        unused = shutil.ignore_patterns("*.[mp]o", "admin", "gis", "__pycache__")
        shutil.copytree(each, tmp_path / "shop/.venv" / SITE / each.name, ignore=unused)

    def built(variables, command="python app.py", manage=MANAGE):
        files = {".env": f"KEY=a\n{variables}", "Procfile": f"web: {command}", "manage.py": manage}
        return Built(tmp_path, SHOP | files)

    assert built("ROOT=collected").text("collected/a.css") == "styles"
    assert built("ROOT=/app/absolute").text("absolute/a.css") == "styles"
    assert any("lies outside" in each for each in built(f"ROOT={tmp_path}/outside").said)
    assert any("have no STATIC_ROOT" in each for each in built("").said)
    assert not [*tmp_path.glob("outside"), *tmp_path.glob("shop/collected")]
    assert not built("ROOT=collected\nDISABLE_COLLECTSTATIC=1").steps
    assert not built("ROOT=collected", "python manage.py collectstatic && python app.py").steps
    bare = MANAGE.replace("os.environ", "{}")
    assert any("MODULE is not set" in each for each in built("ROOT=a", manage=bare).said)
    assert built("ROOT=a", "python app.py --settings settings", bare).text("a/a.css") == "styles"
    write(tmp_path / "shop", {"mine/staticfiles.json": "{}"})
    assert any("because mine is packed as it is" in each for each in built("ROOT=mine").said)


@pytest.mark.parametrize(
    ("files", "found"),
    [
        ({"site/manage.py": "", "site/settings/base.py": "STATIC_ROOT = 'a'"}, "site/manage.py"),
        ({"manage.py": "", "settings.py": "django_heroku.settings(locals())"}, "manage.py"),
        ({"manage.py": "", "settings.py": "# STATIC_ROOT = 'a'"}, ""),
        ({"a/b/c/manage.py": "", "settings.py": "STATIC_ROOT = 'a'"}, ""),
    ],
)
def test_only_a_project_with_a_place_for_static_files_needs_the_step(tmp_path, files, found):
    assert collect_static.manage_script(write(tmp_path, files), {*files}) == found
