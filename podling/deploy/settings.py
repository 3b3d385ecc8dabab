"""A project's variables, and the rules that derive each service's environment from them. Pure.

Each release stores these settings, so that a variable can be changed without the project's folder.
"""

from collections import ChainMap
from collections.abc import Collection, Mapping

import msgspec

from podling.deploy import variables


class Recipe(msgspec.Struct, omit_defaults=True):
    """The sources of one service's environment variables. Later fields override earlier ones."""

    defaults: dict[str, str] = {}
    files: list[dict[str, str] | None] = []
    """The variables of each of the service's `env_file`s. None stands for the project's own `.env`.
    """
    literals: dict[str, str] = {}
    templates: dict[str, str | None] = {}
    """The service's `environment` values that refer to the project's variables, such as
    `${HOST}:80`, before interpolation.

    A value of None means that the service gets the project's variable of the same name.
    """
    is_own_code: bool = False
    """Whether the service runs the project's own code, and so gets every variable that `podling
    project env` sets, even those that it does not list.
    """
    ignored: list[str] = []
    """The variables set with `podling project env` that do not apply to this service.

    A rollback has restored them for the project, but has left this service, such as a database,
    unchanged.
    """

    @property
    def takes_all(self) -> bool:
        return self.is_own_code or None in self.files

    @property
    def used(self) -> set[str]:
        """The names of the project's variables that the service's `templates` refer to."""
        texts = (f"${name}" if text is None else text for name, text in self.templates.items())
        return {name for text in texts for name in variables.names_in(text)}


class Settings(msgspec.Struct, omit_defaults=True):
    file_name: str = ".env"
    file: dict[str, str] = {}
    shell: dict[str, str] = {}
    """The variables that the services took from the user's shell in the last deploy."""
    overrides: dict[str, str] = {}
    """The variables that were set with `podling project env`, which override all others."""
    recipes: dict[str, Recipe] = {}
    fixed: list[str] = []
    """The variables that are also used outside `environment`, as in a port or an image's name.

    `podling project env` cannot change these, because that needs the compose file.
    """
    is_inferred: bool = False
    """Whether these settings were reconstructed from running services, so that some variables of
    the `.env` file may be missing.
    """
    builds: bool = False
    """Whether the project's images are built with Docker, Podman or buildah, as set by `--build`.
    """
    domains: dict[str, str] | None = None
    """The service of each domain if `--domain` or `--no-domain` overrides the compose file, else
    None.
    """
    is_behind_proxy: bool = False
    recover_after: str = ""
    """The value of the last `--recover-after`, or ""."""

    @property
    def known(self) -> Mapping[str, str]:
        return ChainMap(self.overrides, self.shell, self.file)

    def of(self, service: str) -> tuple[dict[str, str], dict[str, str]]:
        """Return a service's plain variables and its secret ones. Raises ValueError."""
        recipe, known = self.recipes[service], self.known
        secret: dict[str, str] = {}
        for each in recipe.files:
            secret |= self.file if each is None else each
        plain = {name: it for name, it in recipe.defaults.items() if name not in secret}
        plain |= recipe.literals
        named = secret.keys() | plain.keys() | recipe.templates.keys()
        secret = _without(secret, recipe.literals.keys() | recipe.templates.keys())
        for name, text in recipe.templates.items():
            if text is not None:
                secret[name] = variables.interpolate(text, known, lambda *_: "")
            elif name in known:
                secret[name] = known[name]
        overrides = _without(self.overrides, recipe.ignored)
        given = {name: it for name, it in overrides.items() if recipe.takes_all or name in named}
        return _without(plain, given), secret | given

    def sources(self) -> dict[str, str]:
        """Return where each variable's value comes from, such as `.env` or `the shell`, by its
        name.
        """
        found = {name: "the service" for each in self.recipes for name in self.values(each)}
        for source, names in (self.file_name, self.file), ("the shell", self.shell):
            found |= dict.fromkeys(names, source)
        return found | dict.fromkeys(self.overrides, "project env")

    def changed(self, values: Mapping[str, str], unset: Collection[str]) -> Settings:
        """Return the settings with these variables set and unset by `podling project env`.

        Raises ValueError.
        """
        for name in (*values, *unset):
            if name in self.fixed:
                raise ValueError(
                    f"`podling project env` cannot change {name}, because the project also uses "
                    "it outside its services' environment, for example in a port or a command; "
                    f"change it in {self.file_name}, and deploy"
                )
        for name in unset:
            if name not in self.known:
                raise ValueError(f"{name} is set neither by `project env` nor by {self.file_name}")
        for name in values:
            if self.recipes and not any(self._gets(each, name) for each in self.recipes):
                raise ValueError(
                    f"no service would get {name}; list it under a service's `environment`, and "
                    "deploy first"
                )
        return msgspec.structs.replace(
            self,
            file=_without(self.file, unset),
            shell=_without(self.shell, unset),
            overrides=_without(self.overrides, unset) | dict(values),
            recipes={
                name: msgspec.structs.replace(it, ignored=sorted({*it.ignored} - values.keys()))
                for name, it in self.recipes.items()
            },
        )

    def _gets(self, service: str, name: str) -> bool:
        recipe = self.recipes[service]
        sources = recipe.used, recipe.literals, recipe.templates, *filter(None, recipe.files)
        return recipe.takes_all or any(name in each for each in sources)

    def values(self, service: str) -> dict[str, str]:
        plain, secret = self.of(service)
        return plain | secret


def differences(old: Settings, new: Settings) -> list[str]:
    """Return lines for the user that name the variables which are added, changed or removed."""
    found: dict[str, set[str]] = {"added": set(), "changed": set(), "removed": set()}
    for service in old.recipes.keys() & new.recipes.keys():
        before, after = old.values(service), new.values(service)
        found["added"] |= after.keys() - before.keys()
        found["changed"] |= {name for name, it in after.items() if before.get(name, it) != it}
        found["removed"] |= before.keys() - after.keys()
    return [f"variables {how}: {', '.join(sorted(names))}" for how, names in found.items() if names]


def lost(old: Settings, new: Settings) -> list[str]:
    """Return the names of the variables whose current values a deploy would lose, because they came
    from `.env` entries that the new settings lack.
    """
    found = set()
    for service in old.recipes.keys() & new.recipes.keys():
        before, after, recipe = old.values(service), new.values(service), new.recipes[service]
        for name, text in recipe.templates.items():
            lacks = any(each not in new.known for each in Recipe(templates={name: text}).used)
            if lacks and name in before and before[name] != after.get(name):
                found.add(name)
        if None in recipe.files:
            found |= old.of(service)[1].keys() - after.keys()
    return sorted(found)


def _without(values: Mapping[str, str], names: Collection[str]) -> dict[str, str]:
    return {name: value for name, value in values.items() if name not in names}
