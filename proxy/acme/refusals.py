"""The failure of a request to an authority. Pure."""

TEXT_MAX = 400


class Refusal(Exception):
    """Its text may come from the authority, and is cut to one short line."""

    def __init__(
        self, text: str, seconds: float = 0.0, *, is_final: bool = False, code: str = ""
    ) -> None:
        super().__init__(" ".join(text.split())[:TEXT_MAX].rstrip("."))
        self.seconds = seconds
        """The pause that the authority has asked for."""
        self.is_final = is_final
        """Whether the same request would fail again."""
        self.code = code
        """The type of the error in RFC 8555, such as `caa`, if the authority has named one."""
