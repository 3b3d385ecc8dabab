"""The places where people try Podling, each made with runc, and the tests that go there."""
