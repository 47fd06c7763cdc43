"""An installation of the first release with a relay, as the start of an upgrade."""

import asyncio
import compileall
import contextlib

from bench.commits import export_commit
from tests.containers.steady_load import SteadyLoad
from tests.install.installed_relays import INSTALL
from tests.install.recorded_settings import succeed
from tools.cluster import mcs_image
from tools.cluster.commands import BARE
from tools.cluster.fresh_clusters import FreshClusters
from tools.cluster.kubelet import NodeOptions

FIRST_RELEASE_WITH_RELAY = "202b983"
NATS_POD = "/api/v1/namespaces/mcs-nats/pods/nats-0"


@contextlib.contextmanager
def run_released_version(tree):
    """Yield two clusters that run the released version of mcs under steady HTTP load.

    The source code of the release is extracted into the empty folder `tree`.
    """
    assert export_commit(FIRST_RELEASE_WITH_RELAY, tree)
    compileall.compile_dir(tree / "mcs", quiet=1)
    image = mcs_image.write_layer(tree / "mcs-released.tar", tree)
    # That release does not start on a platform that changes its webhook configuration.
    options, node = {"c1": BARE, "c2": BARE}, NodeOptions(programs={image.stem: image})
    made = FreshClusters(*options, services=True, options=options, node=node)
    asyncio.run(made.__aenter__())
    try:
        asyncio.run(succeed(made, f"PYTHONPATH={tree} {INSTALL} --image {image.stem}:1"))
        asyncio.run(SteadyLoad(*made.planes.values()).start())
        yield made
    finally:
        asyncio.run(made.__aexit__(None, None, None))
