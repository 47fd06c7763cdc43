"""The NATS configurations in deploy/nats start, and store the streams as mcs requires."""

import asyncio
import datetime as dt
import json
import os
import re
import sys
from contextlib import AsyncExitStack
from pathlib import Path
from urllib.request import urlopen

import pytest
import yaml

from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import compare_stream_configs, create_or_validate_streams
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.deployment.nats_objects import build_nats_objects
from mcs.deployment.nats_server import DEFAULT_MEMBER_NAME
from mcs.errors import AppendRejected, BadSettings, LogError
from mcs.install.nats_reload import _fetch_servers, copy_reload_credentials, reload_nats
from mcs.ports import Stream
from mcs.testing.nats_server import NatsServer, embedded_server
from tests.docs.pages import sections
from tests.docs.walkthrough import parse_blocks
from tools.installation import parts
from tools.polling import eventually, retry
from tools.process.free_ports import reserve_port

# Python 3.11 leaks a connection that is established while nats-py's connect is being cancelled.
IGNORE_LEAKED_CONNECTION = pytest.mark.filterwarnings(
    "ignore::pytest.PytestUnraisableExceptionWarning"
)
pytestmark = [pytest.mark.live, IGNORE_LEAKED_CONNECTION]

FOLDER = Path(__file__).parents[2] / "deploy" / "nats"
DEC = Stream.DECISIONS
TIMEOUT_S = 60.0
ADMIN, SCHEDULER = (
    NatsMember(NatsRole.ADMIN, DEFAULT_MEMBER_NAME),
    NatsMember(NatsRole.SCHEDULER, DEFAULT_MEMBER_NAME),
)
C1 = NatsMember(NatsRole.CLUSTER, "c1")


@pytest.fixture
def nats(tmp_path):
    """Create the credentials folder that `mcs nats init` writes."""
    folder = CredentialsFolder(tmp_path / "nats")
    folder.update(dt.datetime.now(dt.UTC), add=[ADMIN, SCHEDULER, C1])
    return folder


def log_in(folder, member, url):
    return connect(url, credentials=folder.get_login(member).credentials)


def jetstream_config(monitor_port):
    """Fetch the effective JetStream configuration from the server's monitoring port."""
    with urlopen(f"http://127.0.0.1:{monitor_port}/jsz?config=1") as answer:
        return json.load(answer)["config"]


async def test_the_generated_nats_config_allows_the_mcs_streams_and_syncs_every_write_to_disk(nats):
    port = reserve_port().port
    conf = nats.server / "nats.conf"
    async with embedded_server(nats.server, config=conf, extra=["-m", str(port)]) as server:
        admin = await log_in(nats, ADMIN, server.url)
        assert (await create_or_validate_streams(admin)).has_required_config
        await admin.close()
        assert (await asyncio.to_thread(jetstream_config, port))["sync_always"] is True
    assert (nats.path / "data" / "jetstream").is_dir()


def test_nats_statefulset_mounts_the_generated_secret_and_the_data_volume(nats):
    documents = build_nats_objects()
    [pod] = [d["spec"]["template"]["spec"] for d in documents if d["kind"] == "StatefulSet"]
    secret = json.loads((nats.server / "secret.json").read_text())
    [container] = pod["containers"]
    mounts = {mount["name"]: mount["mountPath"] for mount in container["volumeMounts"]}
    volumes = {volume["name"]: volume["secret"]["secretName"] for volume in pod["volumes"]}

    assert {d["metadata"].get("namespace", "mcs-nats") for d in documents} == {
        secret["metadata"]["namespace"]
    }
    assert volumes == {"server": secret["metadata"]["name"]}
    assert set(secret["data"]) == {"nats.conf", "ca.crt", "tls.crt", "tls.key"}
    assert container["workingDir"] == mounts["server"]
    store = json.loads((nats.server / "nats.conf").read_text())["jetstream"]["store_dir"]
    assert os.path.normpath(f"{container['workingDir']}/{store}") == mounts["data"]


def values(folder):
    """Merge the production values with the generated values, as Helm does."""
    production = yaml.safe_load((FOLDER / "production-values.yaml").read_text())
    return merged(production, json.loads((folder.server / "values.json").read_text()))


def merged(base, other):
    both = {key: merged(base[key], other[key]) for key in base.keys() & other if is_map(base[key])}
    return {**base, **other, **both}


def is_map(value):
    return isinstance(value, dict)


def test_network_policy_exposes_only_the_client_port(nats):
    documents = build_nats_objects()
    for found in (documents, values(nats)["extraResources"]):
        (policy,) = [each["spec"] for each in found if each["kind"] == "NetworkPolicy"]

        open_to_all = [rule["ports"] for rule in policy["ingress"] if "from" not in rule]
        assert open_to_all == [[{"port": 4222}]]
        others = [rule["from"] for rule in policy["ingress"] if "from" in rule]
        assert all(peers == [{"podSelector": policy["podSelector"]}] for peers in others)


def test_production_nats_servers_reach_their_storage_limit_before_their_disks_are_full(nats):
    """Without `maxSize`, the NATS chart sets the limit to the size of the volume."""
    store = values(nats)["config"]["jetstream"]["fileStore"]
    limit_gib = int(store["maxSize"].removesuffix("Gi"))
    volume_gib = int(store["pvc"]["size"].removesuffix("Gi"))

    assert 0.7 <= limit_gib / volume_gib <= 0.75


def test_production_helm_values_run_three_nats_servers_on_separate_nodes_and_sync_every_write(nats):
    config, pods = values(nats)["config"], values(nats)["podTemplate"]
    assert config["cluster"]["replicas"] == 3
    assert config["jetstream"]["merge"]["sync_interval"] == "always"
    rule = pods["merge"]["spec"]["affinity"]["podAntiAffinity"]
    terms = rule["requiredDuringSchedulingIgnoredDuringExecution"]
    assert [term["topologyKey"] for term in terms] == ["kubernetes.io/hostname"]


def test_production_helm_values_deploy_no_nats_box_that_would_mount_the_server_key(nats):
    assert values(nats)["natsBox"] == {"enabled": False}


def cluster_of_three(folder, nats):
    """Return three loopback servers with the configuration that the Helm chart would render."""
    config = values(nats)["config"]
    routes = [reserve_port() for _ in range(3)]
    servers = []
    for number, route in enumerate(routes):
        conf = folder / f"nats-{number}.conf"
        cluster = {
            "name": "nats",
            "listen": f"127.0.0.1:{route.port}",
            "routes": [f"tls://localhost:{other.port}" for other in routes],
            "tls": tls(config["cluster"]["tls"], nats.server),
            **config["cluster"]["merge"],
        }
        conf.write_text(
            json.dumps(
                {
                    "server_name": f"nats-{number}",
                    "cluster": cluster,
                    "tls": tls(config["nats"]["tls"], nats.server),
                    "jetstream": config["jetstream"]["merge"],
                    **config["merge"],
                }
            )
        )
        store = folder / f"store-{number}"
        port = reserve_port().port
        servers.append(NatsServer(store=store, port=port, extra=["-c", str(conf)]))
    return servers


def tls(values, folder):
    """Render the chart's `files/config/tls.yaml` with the certificates in `folder`."""
    assert values["enabled"]
    files = {"ca_file": "ca.crt", "cert_file": "tls.crt", "key_file": "tls.key"}
    return {key: str(folder / name) for key, name in files.items()} | values["merge"]


async def retry_during_election(call):
    """Repeat a call while the cluster elects a leader and reports that it is not ready."""

    def is_temporary(error):
        return isinstance(error, LogError | BadSettings) and not isinstance(error, AppendRejected)

    return await retry(call, ignoring=is_temporary)


async def test_log_and_conditional_appends_survive_the_loss_of_one_of_three_servers(tmp_path, nats):
    async with AsyncExitStack() as stack:
        servers = cluster_of_three(tmp_path, nats)
        for server in servers:
            await server.start()
            stack.push_async_callback(server.stop)
        url = ",".join(server.url for server in servers)
        admin, log = await log_in(nats, ADMIN, url), await log_in(nats, SCHEDULER, url)
        stack.push_async_callback(admin.close)
        member = await log_in(nats, C1, url)
        stack.push_async_callback(log.close)
        stack.push_async_callback(member.close)
        applied = await retry_during_election(lambda: create_or_validate_streams(admin, replicas=3))
        assert all(not stream.differences for stream in applied.streams)
        reader = await log.read(DEC)
        part = await member.read(DEC, subject="mcs.dec.c1.*")
        last = 0
        for round in range(30):
            if round == 15:
                await servers[0].kill()
            last = await append_once(log, last, round)
        found = await read_until(reader, last)
        assert [m.sequence for m in found] == list(range(1, last + 1))
        of_part = [m for m in found if m.subject == "mcs.dec.c1.s"]
        assert await read_until(part, of_part[-1].sequence) == of_part
        await servers[0].start()
        with pytest.raises(AppendRejected):
            await retry_during_election(
                lambda: log.append([("mcs.dec.a.s", b"")], expected_last=last - 1)
            )


async def append_once(log, last, round):
    """Append one or two decisions exactly once, retrying until the outcome is known."""
    messages = [("mcs.dec.a.s", b"%d" % round), ("mcs.dec.c1.s", b"%d" % round)][: 1 + round % 2]

    async def append():
        try:
            return await log.append(messages, expected_last=last)
        except AppendRejected:
            # An earlier attempt may have been stored although its acknowledgement was lost.
            stored = (await retry_during_election(lambda: log.info(DEC))).last
            return stored if stored == last + len(messages) else None

    return await eventually(append, ignoring=(LogError,))


async def read_until(reader, last):
    found = []
    while not found or found[-1].sequence < last:
        some = await reader.next(timeout_s=TIMEOUT_S)
        assert some
        found += some
    return found


async def run_steps_of_the_move(nats, url, folder, prefixes):
    """Run the documented commands for moving to three servers that start with one of `prefixes`."""
    section = sections("installation/nats.md", level=2)["Move from one server to three"]
    commands = [each for block in parse_blocks(section) for each in block.commands]
    selected = [each for each in commands if each.startswith(prefixes)]
    assert selected
    admin = nats.get_login(ADMIN).credentials
    programs = (parts.locate("natscli")["nats"].parent, Path(sys.executable).parent)
    environment = {
        "PATH": os.pathsep.join(map(str, programs)),
        "HOME": str(folder),
        "NATS_URL": url,
        "NATS_CA": admin.tls_ca,
        "NATS_CERT": admin.tls_cert,
        "NATS_KEY": admin.tls_key,
        "MCS_NATS": url,
        "MCS_NATS_DIR": str(nats.path),
    }

    async def run(command):
        child = await asyncio.create_subprocess_shell(
            command.replace("/backup/nats", str(folder / "backup")),
            env=environment,
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.STDOUT,
        )
        output, _ = await child.communicate()
        return child.returncode, output.decode()

    for command in selected:
        code, output = await run(command)
        # A restore to three servers sometimes fails with "no responders". As the manual advises,
        # delete the partly restored stream and repeat the command.
        for _ in range(3):
            if failed := re.search(r'(?s)restore of Stream "(\S+)".*no responders', output):
                await run(f"nats stream rm --force {failed[1]}")
                code, output = await run(command)
        assert code == 0, f"$ {command}\n{output}"


@pytest.mark.needs("natscli")
async def test_the_documented_move_from_one_server_to_three_keeps_every_message(tmp_path, nats):
    async with AsyncExitStack() as stack:
        single = embedded_server(nats.server, config=nats.server / "nats.conf")
        url = (await stack.enter_async_context(single)).url
        admin, log = await log_in(nats, ADMIN, url), await log_in(nats, SCHEDULER, url)
        stack.push_async_callback(admin.close)
        stack.push_async_callback(log.close)
        created = await create_or_validate_streams(admin)
        last = 0
        for round in range(10):
            last = await append_once(log, last, round)
        before = await read_until(await log.read(DEC), last)
        await run_steps_of_the_move(nats, url, tmp_path, ("nats backup stream",))

    async with AsyncExitStack() as stack:
        servers = cluster_of_three(tmp_path, nats)
        for server in servers:
            await server.start()
            stack.push_async_callback(server.stop)
        url = ",".join(server.url for server in servers)
        admin, log = await log_in(nats, ADMIN, url), await log_in(nats, SCHEDULER, url)
        stack.push_async_callback(admin.close)
        stack.push_async_callback(log.close)
        await retry_during_election(lambda: compare_stream_configs(admin))

        await run_steps_of_the_move(nats, url, tmp_path, ("nats backup restore", "mcs streams"))

        moved = await retry_during_election(lambda: create_or_validate_streams(admin, replicas=3))
        assert moved.has_required_config
        assert [each.identity for each in moved.streams] == [
            each.identity for each in created.streams
        ]
        assert await read_until(await log.read(DEC), last) == before
        assert await append_once(log, last, round=0) == last + 1


async def test_a_nats_reload_fails_until_the_config_of_every_server_includes_the_new_user(
    tmp_path, nats
):
    nats.update(dt.datetime.now(dt.UTC), add=[NatsMember(NatsRole.OPERATOR, "zoe")])
    async with AsyncExitStack() as stack:
        servers = cluster_of_three(tmp_path, nats)
        for server in servers:
            await server.start()
            stack.push_async_callback(server.stop)
        (nats.path / "url").write_text(servers[0].url)
        await eventually(
            lambda: _fetch_servers(nats, servers[0].url), accept=lambda found: len(found) == 3
        )
        nats.update(dt.datetime.now(dt.UTC), add=[NatsMember(NatsRole.OPERATOR, "ann")])
        with pytest.raises(BadSettings, match="a different list of members"):
            await reload_nats(nats)
        for number in range(3):
            conf = tmp_path / f"nats-{number}.conf"
            merged = values(nats)["config"]["merge"]
            conf.write_text(json.dumps(json.loads(conf.read_text()) | merged))
            if number < 2:
                with pytest.raises(BadSettings, match="nats-2 has a different list of members"):
                    await reload_nats(nats)

        await reload_nats(nats)


async def test_all_servers_are_reloaded_after_the_only_admin_was_replaced(tmp_path, nats):
    now, admin = dt.datetime.now(dt.UTC), NatsMember(NatsRole.ADMIN, DEFAULT_MEMBER_NAME)
    nats.update(now, add=[NatsMember(NatsRole.OPERATOR, "zoe")])
    async with AsyncExitStack() as stack:
        servers = cluster_of_three(tmp_path, nats)
        for server in servers:
            await server.start()
            stack.push_async_callback(server.stop)
        (nats.path / "url").write_text(servers[0].url)
        await eventually(
            lambda: _fetch_servers(nats, servers[0].url), accept=lambda found: len(found) == 3
        )
        with copy_reload_credentials(nats) as previous:
            nats.update(now, remove=[admin], add=[admin])
            merged = values(nats)["config"]["merge"]
            for number in range(3):
                conf = tmp_path / f"nats-{number}.conf"
                conf.write_text(json.dumps(json.loads(conf.read_text()) | merged))

            await reload_nats(nats, previous)

        assert not previous.path.exists()


async def test_member_certificate_cannot_join_the_nats_cluster_as_a_server(tmp_path, nats):
    """A server that joined with a member's certificate could write as any member."""
    place = nats.get_member_path(C1)
    async with AsyncExitStack() as stack:
        servers = cluster_of_three(tmp_path, nats)
        conf = json.loads((tmp_path / "nats-2.conf").read_text())
        conf["cluster"]["tls"] = tls(values(nats)["config"]["cluster"]["tls"], place)
        (tmp_path / "nats-2.conf").write_text(json.dumps(conf))
        for server in servers:
            await server.start()
            stack.push_async_callback(server.stop)
        log = tmp_path / "store-0" / "nats-server.log"
        await eventually(lambda: "authentication error" in log.read_text())
