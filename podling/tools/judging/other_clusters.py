"""Finds the arguments and variables by which a command would reach another cluster.

This guards against accidents, such as a line copied from a runbook. It cannot see into scripts.
"""

import itertools
import re
import shlex
from collections.abc import Iterator, Sequence

VARIABLES = re.compile(
    r"KUBECONFIG|KUBERNETES_(MASTER|SERVICE_(HOST|PORT\w*)|PORT\w*|KUBECONFIG_FILE|AUTH_\w+)"
    r"|HELM_KUBE\w+|K8S_AUTH_\w+|KUBE_(CONFIG_PATHS?|CTX\w*|CONTEXT|HOST|TOKEN)"
    r"|SKAFFOLD_KUBE\w+|HELMFILE_KUBE_CONTEXT|PODLING_(DIR|KIND_DIR|TOKEN)"
)
"""What chooses a cluster for client libraries, Helm, Ansible, Terraform, Skaffold and Podling."""
_FLAG = re.compile(
    r"--?(kube-?config|kube-?context|kube-apiserver|context|server|master|cluster)(=.*)?", re.DOTALL
)
_OWN_KUBECONFIG = ("$KUBECONFIG", "${KUBECONFIG}", "{kubeconfig}")
_KUBECTL = ("kubectl", "oc")
_UNRELATED = ("grep", "egrep", "rg", "diff", "git", "docker", "echo", "printf", "redis-cli")
"""Programs for which these flags mean something else."""
_DATA_CLIENTS = ("etcdctl", "redis-cli", "valkey-cli", "psql", "pg_isready", "pg_dump", "nats")
"""Database and queue clients, whose flags are ignored unless they run a subcommand."""
_RUNNING_COMMANDS = {"lock", "watch", "--"}
_BEFORE_PROGRAM = re.compile(r"\w+=.*|env|exec|time(out)?|[\d.]+[sm]?|if|then|while|until|do|!")
_SHELLS = ("sh", "bash", "dash", "zsh", "ksh")
_SEPARATORS = ";&|()`\n"
_HERE_DOCUMENT = re.compile(r"<<-?\s*['\"\\]?(\w+)['\"]?([^\n]*)\n.*?^\s*\1$", re.DOTALL | re.M)


def find_cluster_argument(command: str | Sequence[str]) -> str:
    """Return the first argument that chooses a cluster, or "". A string is read as by a shell."""
    commands = _split(command) if isinstance(command, str) else [list(map(str, command))]
    return next(
        (found for words in commands for found in _cluster_arguments(_client_words(words))), ""
    )


def _split(script: str) -> Iterator[list[str]]:
    """Yield the words of each simple command of a script."""
    script = _HERE_DOCUMENT.sub(r"\2", script).replace("\\\n", "")
    script = re.sub(r"(?m)^\s*#.*", "", script)
    lexer = shlex.shlex(script, posix=True, punctuation_chars=_SEPARATORS)
    lexer.whitespace, lexer.commenters, lexer.whitespace_split = " \t\r", "", True
    try:
        tokens = list(lexer)
    except ValueError:  # A quote is not closed, perhaps in a comment.
        tokens = [each.strip("'\"") for each in script.split()]
    words: list[str] = []
    for token in tokens:
        if token and not token.strip(_SEPARATORS):
            yield words
            words = []
            continue
        words.append(token)
        for inner in re.findall(r"\$\(([^)]*)|`([^`]*)`", token):
            yield from _split("".join(inner))
    yield words


def _client_words(words: list[str]) -> list[str]:
    """Return the words of a simple command that could be meant for a Kubernetes client."""
    if words and words[0].rpartition("/")[2] in _UNRELATED:
        return []
    prefix = list(itertools.takewhile(_BEFORE_PROGRAM.fullmatch, words))
    program, *arguments = words[len(prefix) :] or [""]
    if program.rpartition("/")[2] in _DATA_CLIENTS and _RUNNING_COMMANDS.isdisjoint(arguments):
        return prefix
    return words


def _cluster_arguments(words: list[str]) -> Iterator[str]:
    programs: set[str] = set()
    for before, word, after in zip(["", *words], words, [*words[1:], ""], strict=False):
        is_kubectl = not programs.isdisjoint(_KUBECTL)
        name, equals, value = word.partition("=")
        if is_kubectl and word == "--":  # The rest is a container's command.
            return
        if not programs.isdisjoint(_SHELLS) and re.fullmatch(r"-[a-z]*c[a-z]*", before):
            yield from filter(None, [find_cluster_argument(word)])
        elif (value if equals else after) in _OWN_KUBECONFIG and "config" in name.lower():
            continue
        elif _FLAG.fullmatch(word) or (is_kubectl and re.match(r"-s($|=|http|[\d$])", word)):
            yield name
        elif name == "--dir" and "podling" in programs:
            yield f"podling {name}"
        elif before == "env" and word in ("-", "-i", "--ignore-environment"):
            yield f"env {word}"
        elif VARIABLES.fullmatch(name) and not (is_kubectl or "helm" in programs):
            if equals:
                yield f"setting {name}"
            elif name in ("KUBECONFIG", "PODLING_DIR") and (before == "-u" or "unset" in programs):
                yield f"unsetting {name}"
        programs.add(word.rpartition("/")[2])
