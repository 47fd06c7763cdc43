"""The data from which a target's relay resolves the Services of one source, called its *zone*.

The target's agent stores each zone in a ConfigMap in the namespace of mcs. A relay therefore needs
neither NATS nor an agent to answer queries.
"""

from __future__ import annotations

import base64
import gzip
import zlib
from typing import Final

import msgspec

from mcs.errors import BadManifest
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import CONFIG_MAPS, Kind, Object
from mcs.names import EXCLUDE_FROM_BACKUP, Keys
from mcs.networking.open_services import OpenService
from mcs.networking.source_policies import SourcePolicies

ZONE_PREFIX: Final = "mcs-dns-"
"""The start of the name of each ConfigMap that holds a zone."""
ZONE_KEY: Final = "zone-1.json.gz"
"""The key in the ConfigMap's `binaryData`, which contains the version of the format."""


class DnsZone(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The open Services of a source, and their addresses in the target.

    Attributes:
        domains: The cluster domains under which the names resolve, starting with the target's.
        services: The source's catalog.
        addresses: The cluster IP of each alias Service that works, by a name such as `db.data`.
        policies: The NetworkPolicies that apply between the source's pods in the target.
        withdrawn: The Services that have left the catalog, and whose names belong to a Service of
            the target too. Such a name must not resolve for the pods that may have used the
            source's Service. The value is the `creationTimestamp` of the newest of those pods.
    """

    domains: tuple[str, ...] = ()
    services: tuple[OpenService, ...] = ()
    addresses: dict[str, str] = {}
    policies: SourcePolicies = SourcePolicies()
    withdrawn: dict[str, str] = {}


class ZoneConfigMap(Object, frozen=True, kw_only=True):
    """A ConfigMap with its binary data, which is encoded with Base64."""

    binary_data: dict[str, str] | None = None


ZONE_CONFIG_MAPS: Final = Kind(ZoneConfigMap, CONFIG_MAPS.name, CONFIG_MAPS.plural)


def make_zone_name(source: str) -> str:
    """Return the name of the ConfigMap that holds the zone of a source."""
    return ZONE_PREFIX + source


def build_zone_manifest(source: str, zone: DnsZone, keys: Keys) -> Json:
    """Build the ConfigMap for a zone. Uncompressed, a large zone would exceed its size limit."""
    compressed = gzip.compress(msgspec.json.encode(zone), compresslevel=3, mtime=0)
    labels = {keys.source_label: source, **EXCLUDE_FROM_BACKUP}
    return {
        "metadata": {"name": make_zone_name(source), "labels": labels},
        "binaryData": {ZONE_KEY: base64.b64encode(compressed).decode()},
    }


def parse_zone(item: ZoneConfigMap) -> DnsZone:
    """Return the zone in a ConfigMap.

    Raises:
        BadManifest: The ConfigMap is damaged, or has only a newer format.
    """
    data = item.binary_data or {}
    if ZONE_KEY not in data:
        raise BadManifest(f"it has the keys {sorted(data)}, but this version reads {ZONE_KEY}")
    try:
        return msgspec.json.decode(gzip.decompress(base64.b64decode(data[ZONE_KEY])), type=DnsZone)
    except (ValueError, OSError, EOFError, zlib.error, msgspec.DecodeError) as error:
        raise BadManifest(f"its key {ZONE_KEY} is damaged: {error}") from error
