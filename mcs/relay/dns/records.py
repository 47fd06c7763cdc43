"""The DNS names and records of Services, as the Kubernetes DNS specification defines them.

See https://github.com/kubernetes/dns/blob/master/docs/specification.md. Where the specification is
silent, the records are those of CoreDNS.
"""

from __future__ import annotations

import random
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

import dns.name
import dns.rcode
import dns.rrset
from dns.message import Message
from dns.name import Name
from dns.rdataclass import IN
from dns.rdatatype import AAAA, ANY, CNAME, PTR, SOA, SRV, A, RdataType

from mcs.networking.open_services import ServiceName
from mcs.relay.dns.lookups import NamedAddress

# This is the default of CoreDNS for Services.
TTL_S: Final = 5
# This many records overflow any UDP response, so building more of them would be wasted.
_MAX_UDP_RECORDS: Final = 80


class ServiceQuestion(NamedTuple):
    """A name under a cluster domain, such as `_sql._tcp.db.data.svc.cluster.local`.

    Attributes:
        port: The port's name and protocol in an SRV name, such as `sql` and `tcp`, or None.
    """

    name: ServiceName
    domain: str
    port: tuple[str, str] | None = None


def parse_service_question(name: Name, domains: Iterable[str]) -> ServiceQuestion | None:
    """Return the Service in a name, or None if the name is not below the name of a Service.

    A name with surplus labels gets a host name that no pod has.
    """
    text = name.to_text(omit_final_dot=True).lower()
    for domain in domains:
        if (prefix := text.removesuffix(f".svc.{domain}")) != text and "." in prefix:
            *labels, service, namespace = prefix.split(".")
            if len(labels) == 2 and all(label.startswith("_") for label in labels):
                port = labels[0][1:], labels[1][1:]
                return ServiceQuestion(ServiceName(namespace, service), domain, port)
            return ServiceQuestion(ServiceName(namespace, service, ".".join(labels)), domain)
    return None


def build_full_name(name: ServiceName, domain: str) -> Name:
    """Return the absolute DNS name of a Service, or of one of its pods."""
    return dns.name.from_text(f"{name}.svc.{domain}")


def add_canonical_name(response: Message, owner: Name, canonical: Name) -> None:
    """Add a CNAME record to the answer."""
    response.answer.append(_build_record(owner, CNAME, canonical.to_text()))


def add_pointer(response: Message, name: Name) -> None:
    """Answer a reverse query with a name."""
    owner = response.question[0].name
    response.answer.append(_build_record(owner, PTR, name.to_text()))


def add_addresses(
    response: Message,
    owner: Name,
    question: ServiceQuestion,
    found: Sequence[NamedAddress],
    *,
    is_tcp: bool,
) -> None:
    """Answer the response's question for the name `owner`, which has these addresses."""
    rdtype, limit = response.question[0].rdtype, None if is_tcp else _MAX_UDP_RECORDS
    # Most clients use the first record, so a random order spreads them over the pods.
    found = random.sample(found, len(found))
    ports = dict.fromkeys(
        (item, port.port)
        for item in found
        for port in item.ports
        if port.port and question.port in (None, (port.name, (port.protocol or "TCP").lower()))
    )
    if question.port is not None:
        found = [item for item, _ in ports]
    if rdtype == SRV:
        weight, listed = max(100 // max(len(ports), 1), 1), [*ports][:limit]
        names = {item: build_full_name(item.name, question.domain) for item, _ in listed}
        values = [f"0 {weight} {port} {names[item]}" for item, port in listed]
        response.additional += [
            _build_record(name, _get_address_type(item), item.address)
            for item, name in names.items()
        ]
    else:
        rdtype = A if rdtype == ANY else rdtype
        values = [item.address for item in found if _get_address_type(item) == rdtype][:limit]
    response.answer += [_build_record(owner, rdtype, value) for value in dict.fromkeys(values)]
    if values:
        return
    if not found:
        response.set_rcode(dns.rcode.NXDOMAIN)
    # Without this record, a resolver would not know for how long to cache the missing answer.
    domain = question.domain
    start = f"ns.dns.{domain}. hostmaster.{domain}. 1 7200 1800 86400 {TTL_S}"
    response.authority.append(_build_record(dns.name.from_text(domain), SOA, start))


def _get_address_type(item: NamedAddress) -> RdataType:
    return AAAA if ":" in item.address else A


def _build_record(owner: Name, rdtype: RdataType, value: str) -> dns.rrset.RRset:
    """Return a set with one record, because dnspython omits a whole set that does not fit."""
    return dns.rrset.from_text(owner, TTL_S, IN, rdtype, value)
