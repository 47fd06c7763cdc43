"""Files and manifests that mcs writes contain no passwords or tokens, and exports are private."""

import base64

import yaml
from click.testing import CliRunner

from mcs.commands.manifests import manifests
from mcs.errors import BadSettings, Invalid
from tests.adapters.archive.exports import create_broker, export_to_folder
from tests.support.lending_federation import running


async def test_an_export_is_readable_only_by_its_owner(tmp_path):
    folder = tmp_path / "export"
    await export_to_folder(create_broker(2, 1), folder)

    files = list(folder.iterdir())
    assert len(files) == 4
    assert {file.stat().st_mode & 0o077 for file in files} == {0}


def test_generated_deployments_authenticate_to_nats_with_a_certificate_from_a_secret():
    # The manifests of the scheduler include the query server.
    for command, expected in (("scheduler", 2), ("agent --cluster c1", 1)):
        printed = CliRunner().invoke(manifests, command.split(), catch_exceptions=False).output
        pods = [
            each["spec"]["template"]["spec"]
            for each in yaml.safe_load_all(printed)
            if each["kind"] == "Deployment" and "MCS_NATS_DIR" in str(each)
        ]

        assert len(pods) == expected
        for pod in pods:
            (container,) = pod["containers"]
            environment = {each["name"]: each.get("value") for each in container["env"]}
            (mount,) = [each for each in container["volumeMounts"] if each["name"] == "nats"]
            assert environment["MCS_NATS"].startswith("tls://")
            assert environment["MCS_NATS_DIR"] == mount["mountPath"]
            assert "nats" in {each["name"] for each in pod["volumes"] if "secret" in each}


def test_a_generated_deployment_contains_no_password():
    url = "tls://ann:password@nats:4222"
    result = CliRunner().invoke(manifests, ["scheduler", "--nats", url])

    assert isinstance(result.exception, BadSettings)
    assert "password@" not in result.output + str(result.exception)


async def test_a_lent_token_enters_no_log_even_if_the_api_server_quotes_its_secret(caplog):
    caplog.set_level("DEBUG")
    tokens = []

    def refuse_once(request):
        if request.kind.name == "Secret" and not tokens:
            tokens.append(base64.b64decode(request.body["data"]["token"]))
            raise Invalid(f"a policy refuses {request.body} with {tokens[0]}", code=422)

    async with running() as world:
        world.target.validators.append(refuse_once)
        await world.create_pod()
        warning = await world.wait_for_event("TokensNotRenewed")
        token = await world.wait_for_token()

        written = world.read_log() + caplog.text.encode() + b"".join(world.source.dump())

    assert "cannot write the Secret with the pod's tokens: Invalid" in warning
    assert token.split(b".")[1] not in written
    assert base64.b64encode(token) not in written
