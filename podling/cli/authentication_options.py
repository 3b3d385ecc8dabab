"""The flags about who the callers of `podling apiserver` are; `up` has those about people."""

from collections.abc import Callable
from typing import Any

import click

from podling.programs.standalone.apiserver.authentication_flags import ISSUER
from podling.programs.standalone.apiserver.user_flags import OidcFlags, read_token_file

_OF_PROGRAMS = (
    click.option(
        "--enable-bootstrap-token-auth", is_flag=True, help="Take tokens of Secrets for new nodes."
    ),
    click.option("--api-audiences", default="", help="Whom tokens are meant for; else the issuer."),
    click.option(
        "--service-account-issuer",
        multiple=True,
        default=(ISSUER,),
        show_default=True,
        help="Issues tokens; further ones are accepted.",
    ),
    click.option(
        "--service-account-signing-key-file", default="", help="Signs tokens; else one is made."
    ),
    click.option(
        "--service-account-key-file", multiple=True, help="Further keys whose tokens are good."
    ),
    click.option("--service-account-jwks-uri", default="", help="Where others find the keys."),
    click.option(
        "--service-account-max-token-expiration", default="0s", help="At most; 0: as requested."
    ),
    click.option(
        "--service-account-extend-token-expiration",
        type=bool,
        default=True,
        show_default=True,
        help="Accept the tokens in pods for a year.",
    ),
)
_OF_USERS = (
    click.option("--token-auth-file", default="", help='CSV: token,user,uid,"group1,group2".'),
    click.option("--oidc-issuer-url", default="", help="An OpenID provider, where users sign in."),
    click.option("--oidc-client-id", default="", help="Whom its tokens are meant for."),
    click.option("--oidc-ca-file", default="", help="Its authority; else the machine's."),
    click.option("--oidc-username-claim", default="sub", show_default=True, help="Names the user."),
    click.option("--oidc-username-prefix", default="", help="Before users' names; - for none."),
    click.option("--oidc-groups-claim", default="", help="Names the user's groups."),
    click.option("--oidc-groups-prefix", default="", help="Before groups' names."),
    click.option("--oidc-required-claim", multiple=True, help="key=value that tokens must have."),
    click.option(
        "--oidc-signing-algs", default="RS256", show_default=True, help="With commas between."
    ),
)


def authentication_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Adds them all."""
    for option in reversed(_OF_PROGRAMS):
        command = option(command)
    return user_options(command)


def user_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Adds the token file and OIDC."""
    for option in reversed(_OF_USERS):
        command = option(command)
    return command


def read_user_options(given: dict[str, Any]) -> dict[str, Any]:
    """The options of `podling up`, these as `ClusterSpec` takes them. Raises SettingsError."""
    others = {name: value for name, value in given.items() if not name.startswith("oidc_")}
    if oidc := {name: value for name, value in given.items() if name not in others}:
        if "oidc_issuer_url" not in oidc:
            raise click.UsageError(
                "--oidc-* options replace all earlier ones: give --oidc-issuer-url"
            )
        others["oidc"] = OidcFlags(**oidc).oidc()
    if "token_auth_file" in others:
        others["static_tokens"] = read_token_file(others.pop("token_auth_file"))
    return others
