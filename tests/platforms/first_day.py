"""The tests that every pair of platforms must pass. Each module supplies the fixture `clusters`."""

import pytest

from mcs.kubernetes.platforms import Platform, detect_platform
from tests.platforms.installation import OTHER, build_job, build_remote_annotations

MARKS = [
    pytest.mark.kubernetes,
    pytest.mark.soak,
    pytest.mark.needs("containerd", "coredns", "metrics-server"),
]
each_source = pytest.mark.parametrize("source", OTHER)


def build_fetch_arguments(client, host):
    return f"exec deployment/{client} -- timeout 10 wget -q -O - http://{host}"


class FirstDay:
    """What a new user does after the installation, with each cluster as the source."""

    @each_source
    async def test_mcs_recognizes_the_platform(self, clusters, source):
        plane = clusters.planes[source]
        metadata = (await plane.api.get("/api/v1/namespaces/kube-system"))["metadata"]

        found = detect_platform(
            plane.version, labels=metadata["labels"], annotations=metadata.get("annotations", {})
        )

        name = plane.options.platform
        assert found == (Platform.OTHER if name == "mixed" else name), found

    @each_source
    async def test_the_job_of_the_readme_runs_and_can_be_deleted(self, clusters, source):
        jobs = {"hello": {}, "away": build_remote_annotations(source)}
        await clusters.planes[source].apply(build_job(*job) for job in jobs.items())

        for name in jobs:
            await clusters.expect(source, f"get job/{name} --no-headers", "Complete")
            await clusters.expect(source, f"logs job/{name}", "hello\n")
        node = f"mcs-kind-{OTHER[source]}"
        await clusters.expect(source, "get pods --selector job-name=away --output wide", node)
        options = ("--cascade=foreground", "--timeout=2m")
        await clusters.planes[source].kubectl("delete", "job", *jobs, *options)

    @each_source
    async def test_logs_exec_and_top_work_for_a_remote_pod(self, clusters, source):
        name = f"remote-{source}"

        await clusters.expect(source, f"logs deployment/{name}", "started\n")
        await clusters.expect(source, f"exec deployment/{name} -- cat /tmp/index.html", name)
        await clusters.expect(source, f"top pod --selector app={name}", name)

    @each_source
    async def test_local_and_remote_pods_reach_each_other(self, clusters, source):
        local, remote = f"local-{source}", f"remote-{source}"

        await clusters.expect(source, build_fetch_arguments(remote, local), local)
        await clusters.expect(source, build_fetch_arguments(local, remote), remote)

    @each_source
    async def test_a_remote_pod_reaches_a_new_headless_service(self, clusters, source):
        local, name = f"local-{source}", f"headless-{source}"
        options = (f"--name={name}", "--port=8080", "--cluster-ip=None")
        await clusters.planes[source].kubectl("expose", f"deployment/{local}", *options)

        fetch = build_fetch_arguments(f"remote-{source}", f"{name}:8080")
        await clusters.expect(source, fetch, local)

    @each_source
    async def test_a_remote_pod_connects_to_the_api_server_of_its_source(self, clusters, source):
        # The image has no TLS client, but the API server responds to plain HTTP with an error.
        script = (
            'echo "GET / HTTP/1.0" | nc -w 10 $KUBERNETES_SERVICE_HOST $KUBERNETES_SERVICE_PORT'
        )
        own_ip = clusters.planes[OTHER[source]].service_ip
        script = f"test $KUBERNETES_SERVICE_HOST != {own_ip} && {script}"

        arguments = f"exec deployment/remote-{source} -- sh -c '{script}'"
        await clusters.expect(source, arguments, "HTTP request to an HTTPS server")

    async def test_mcs_check_passes(self, clusters):
        output = await clusters.succeed("mcs check")

        assert "checks passed" in output, output

    async def test_the_platforms_have_refused_no_request(self, clusters):
        for plane in clusters.planes.values():
            log = plane.processes["platform"].log.read_text()
            assert "refused a request" not in log, log
