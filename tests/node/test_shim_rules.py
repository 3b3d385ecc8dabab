from podling.firewall.packet_rules import Call
from podling.node.shim_rules import ShimRules

FORMAT_1 = """/no/such/pipe
{"format": 1, "egress": [[1, 2], [[[1, 2], [5, 7], ["TCP", 80, 81]]]], "ingress": [[6, 7], []],\
 "unknown": [], "frontends": [[[1, 2], [9, 10], ["UDP", 53, 53]]]}"""


def test_the_first_format_is_read_and_stays_in_force_if_the_file_is_damaged(tmp_path):
    shim, path = ShimRules(tmp_path), tmp_path / "packet-rules-1"
    assert shim.current() is None
    for text in (FORMAT_1, FORMAT_1[:40]):
        path.write_text(text)
        rules = shim.current()
        assert [rules.allows(Call(1, to, "TCP", 81)) for to in (4, 5, 6)] == [False, True, False]
        assert 1 in rules.frontend(Call(1, 9, "UDP", 53)).sources
    shim.report(Call(1, 4, "TCP", 81))  # Nobody listens, which must not be an error.
    shim.remove()
    assert shim.current() is None
