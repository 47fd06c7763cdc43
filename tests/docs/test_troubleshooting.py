"""The troubleshooting pages match the installation and the messages that they describe."""

import re

from mcs.deployment.workloads import METRICS_PORT, build_app_labels
from mcs.errors import REMEDY
from mcs.events.decisions import Exclusion
from mcs.lifecycle.reason_text import _REMEDIES, format_reason
from tests.docs.pages import sections, slug, table


def test_the_documented_debug_command_uses_the_agents_actual_label_and_port():
    section = sections("troubleshooting/nats.md", level=2)["Inspect an agent without NATS"]
    ((key, name), _) = build_app_labels("mcs-agent").items()

    assert f"-l {key}={name} " in section
    assert f"/pods/{{}}:{METRICS_PORT}/proxy/debug/placements\n" in section


def test_every_reason_that_excludes_a_cluster_is_explained_by_the_page_or_by_its_message():
    section = sections("troubleshooting/pending-pods.md", level=2)["No cluster accepts the pod"]
    explained = {reason for row in table(section) for reason in re.findall("`(.+?)`", row[0])}

    assert {format_reason(reason) for reason in Exclusion if reason not in _REMEDIES} <= explained


def test_the_error_about_lost_events_names_an_existing_section():
    page, anchor = re.search(r"docs/(\S+\.md)#([\w-]+)", REMEDY).groups()

    assert anchor in {slug(heading) for heading in sections(page, level=2)}
