import asyncio
import contextlib

from podling.proxy.dns.upstream import MachineUpstream, UpstreamError


class Echo(asyncio.DatagramProtocol):
    def connection_made(self, transport):
        self.transport = transport

    def datagram_received(self, data, addr):
        self.transport.sendto(data, addr)


async def test_the_forwarder_follows_the_resolver_file(tmp_path):
    loop, file = asyncio.get_running_loop(), tmp_path / "resolv.conf"
    server, _ = await loop.create_datagram_endpoint(Echo, local_addr=("127.1.0.8", 0))
    upstream = MachineUpstream(file, server.get_extra_info("sockname")[1])
    answer = None
    with contextlib.closing(server):
        async with asyncio.timeout(30):
            while answer is None:
                with contextlib.suppress(UpstreamError):
                    answer = await upstream.ask(b"query", whole=False)
                file.write_text("nameserver 127.1.0.8\n")
                await asyncio.sleep(0.05)
    assert answer == b"query"
