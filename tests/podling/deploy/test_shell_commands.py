"""Which `sh -c` scripts get an `exec` before their last program."""

import pytest

from podling.deploy.shell_commands import with_exec


@pytest.mark.parametrize(
    "script",
    [
        "@run 'a; b' \"c | $(d)\" ${PORT:-80} >log 2>&1",
        "migrate && A=1 B='c d' @./run --workers $(nproc)",
        "cd web; check || @run;",
        "2>/dev/null A=1 > log @run",
        "work & @run >& log",
        ". .venv/bin/activate && @run",
        "until ready; do sleep 1; done\n# Then; go.\n@run \\\n  --fast # now; really\n",
    ],
)
def test_exec_is_inserted_before_the_last_program_of_a_shell_script(script):
    given = ["/bin/bash", "-ec", script.replace("@", ""), "name"]

    assert with_exec(given) == ["/bin/bash", "-ec", script.replace("@", "exec "), "name"]


@pytest.mark.parametrize(
    "script",
    [
        "",
        "A=1",
        "echo migrated; STATE=ok",
        "2>&1 A=1 run",
        "exec run",
        "run | tee log",
        "run &",
        "a & b & wait",
        "run || exit 0",
        "! run",
        "while true; do run; done >log",
        "{ a; b; }",
        "serve() { run; }; serve",
        ". ./functions; serve",
        "trap clean EXIT; run",
        "run <<END\na; b\nEND",
        "run `a; b`",
        "run $(a; b 'c')",
        "run 'a; b",
        'run "$(sed "a;b")"',
        "[[ a && b ]]",
    ],
)
def test_no_exec_is_inserted_into_a_script_that_may_still_need_its_shell(script):
    assert with_exec(["sh", "-c", script]) == ["sh", "-c", script]


@pytest.mark.parametrize("command", [["python", "-c", "run"], ["sh", "file", "run"], ["sh", "-c"]])
def test_a_command_that_is_not_an_inline_shell_script_is_left_unchanged(command):
    assert with_exec(command) == command
