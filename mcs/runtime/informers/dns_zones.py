"""An informer for the DNS zones of a target, which its agent writes and its relay serves."""

from __future__ import annotations

import logging

from mcs.errors import BadManifest
from mcs.names import Keys
from mcs.networking.dns_zones import (
    ZONE_CONFIG_MAPS,
    ZONE_PREFIX,
    DnsZone,
    ZoneConfigMap,
    make_zone_name,
    parse_zone,
)
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.informer import Informer

_logger = logging.getLogger(__name__)


class ZoneInformer(Informer[ZoneConfigMap, DnsZone]):
    """A cache of the zones in `namespace`, which is the namespace of mcs."""

    def __init__(self, cluster: Cluster, keys: Keys, clock: Clock, namespace: str) -> None:
        super().__init__(
            cluster,
            ZONE_CONFIG_MAPS,
            clock,
            keep=_parse_leniently,
            namespace=namespace,
            labels=keys.source_label,
        )
        self._namespace = namespace

    def get(self, source: str) -> DnsZone | None:
        """Return the zone of a source, or None if it is missing or unreadable."""
        return self.objects.get(self._namespace, {}).get(make_zone_name(source))


def _parse_leniently(item: ZoneConfigMap) -> DnsZone | None:
    if not item.metadata.name.startswith(ZONE_PREFIX):
        return None
    try:
        return parse_zone(item)
    except BadManifest as error:
        _logger.warning(
            "cannot read the DNS zone in ConfigMap %s: %s. Run the same version of mcs in the "
            "agent and the relay",
            item.metadata.name,
            error,
        )
        return None
