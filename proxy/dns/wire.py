"""DNS messages as bytes (RFC 1035), by way of dnspython. Pure."""

import re
import struct
from dataclasses import dataclass

import dns.exception
import dns.flags
import dns.message
import dns.name
import dns.opcode
import dns.rcode
import dns.rdatatype
import dns.rrset

from podling.proxy.dns.answers import Answer, Record

TTL = 5
"""Seconds, as CoreDNS has it: long enough to help, short enough to follow a rollout."""
HEADER = 12
"""Bytes of a message's header."""
UDP_MAX = 512
"""Bytes of a UDP answer to a client that does not offer more (RFC 1035, 2.3.4)."""
STREAM_MAX = 65535
QUERY_MAX = 1232
"""Bytes. A longer query has no use but to cost time to parse, and memory as a key of the cache."""
EDNS_MAX = 4096
"""Bytes of a UDP answer, whatever the client offers: its address may be forged."""
_ADDRESS_BYTES = 16
_ADDRESSES = re.compile(
    rb"(?:[\xc0-\xff].%s.{4}){2,}" % re.escape(struct.pack("!HHIH", 1, 1, TTL, 4)), re.DOTALL
)
"""A records in a row, as `encode` writes them: a pointer to the name, four fields, the address."""


@dataclass(frozen=True, slots=True)
class Query:
    """A message with one question."""

    message: dns.message.Message
    name: str
    """In lower case, with its final dot."""
    type: str


class NotAQuery(Exception):
    """Nothing that could be answered, not even by an error: to be dropped."""


def decode(data: bytes) -> Query | bytes:
    """The query in `data`, or the error message to answer at once; raises NotAQuery."""
    if len(data) < HEADER or data[2] & 0x80:  # an answer: never answered, lest two servers loop
        raise NotAQuery
    if (data[2] >> 3) & 0x0F != dns.opcode.QUERY:
        return refusal(data, dns.rcode.NOTIMP)
    if len(data) > QUERY_MAX:
        return refusal(data, dns.rcode.FORMERR)
    try:
        message = dns.message.from_wire(data, ignore_trailing=True)
    except dns.exception.DNSException:
        return refusal(data, dns.rcode.FORMERR)
    if len(message.question) != 1:
        return refusal(data, dns.rcode.FORMERR)
    question = message.question[0]
    name = question.name.to_text().lower()
    return Query(message, name, dns.rdatatype.to_text(question.rdtype))


def refusal(query: bytes, code: dns.rcode.Rcode) -> bytes:
    """A bare error: the query's id, opcode and recursion-desired bit, and `code`."""
    flags = 0x8000 | (int.from_bytes(query[2:4]) & 0x7900) | int(code)
    return query[:2] + flags.to_bytes(2) + bytes(8)


def failure(query: Query) -> bytes:
    """SERVFAIL, with the question: resolvers ignore an answer without it, and wait."""
    response = dns.message.make_response(query.message, recursion_available=True)
    response.set_rcode(dns.rcode.SERVFAIL)
    return response.to_wire()


def encode(query: Query, answer: Answer, domain: str, size_max: int) -> bytes:
    """The answer as bytes; as many records as fit into `size_max`, marked if that is not all."""
    response = dns.message.make_response(query.message, recursion_available=True)
    response.flags |= dns.flags.AA
    if not answer.exists:
        response.set_rcode(dns.rcode.NXDOMAIN)
    for record in answer.records:
        _add(response.answer, record)
    for record in answer.additional:
        _add(response.additional, record)
    if not answer.records:
        # How long the absence may be remembered (RFC 2308, section 3).
        soa = f"ns.dns.{domain}. hostmaster.{domain}. 1 7200 1800 86400 {TTL}"
        _add(response.authority, Record(f"{domain}.", "SOA", soa))
    return response.to_wire(max_size=size_max, prefer_truncation=True)


def rotated(encoded: bytes) -> bytes:
    """An answer of `encode` with its first address moved behind the others."""
    found = _ADDRESSES.search(encoded)
    if found is None:
        return encoded
    first, end = found.span()
    second = first + _ADDRESS_BYTES
    return encoded[:first] + encoded[second:end] + encoded[first:second] + encoded[end:]


def question(query: Query, name: str) -> bytes:
    """The same question about another name, for another server."""
    message = dns.message.make_query(name, query.type, id=query.message.id)
    return message.to_wire()


def continued(answer: Answer, response: bytes) -> Answer:
    """`answer` with what another server said of the name to which it leads.

    Raises dns.exception.DNSException.
    """
    message = dns.message.from_wire(response, ignore_trailing=True)
    further = (
        Record(found.name.to_text(), dns.rdatatype.to_text(found.rdtype), data.to_text())
        for found in message.answer
        for data in found
    )
    exists = message.rcode() != dns.rcode.NXDOMAIN
    return Answer(exists, (*answer.records, *further))


def udp_size(query: Query) -> int:
    """How large a UDP answer this client takes."""
    return max(UDP_MAX, min(query.message.payload, EDNS_MAX))


def _add(section: list[dns.rrset.RRset], record: Record) -> None:
    section.append(dns.rrset.from_text(record.name, TTL, "IN", record.type, record.data))
