"""The page on capacity planning shows real output, and lists every workload model."""

from mcs.planning.estimate.alibaba_trace import NODE_COLUMNS, POD_COLUMNS
from mcs.planning.estimate.synthetic import LOAD, MODELS
from tests.docs.capacity_planning import EXAMPLE, PAGE, render_page, run_example
from tests.docs.pages import blocks


def test_the_examples_of_mcs_estimate_show_real_output():
    assert EXAMPLE.search(PAGE.read_text())
    assert render_page() == PAGE.read_text()


def test_every_workload_model_is_described():
    text = PAGE.read_text()

    assert [
        f"| `{name}` | {description} |" in text for name, (description, _) in MODELS.items()
    ] == [True] * 4
    assert f"is {LOAD:.0%} of the CPU" in text


def test_the_page_lists_the_columns_of_a_workload_trace():
    text = PAGE.read_text()

    assert ",".join(NODE_COLUMNS) in text
    assert all(f",{column}" in text for column in POD_COLUMNS[1:])


def test_the_example_trace_gives_the_described_waits(tmp_path):
    files = tmp_path / "nodes.csv", tmp_path / "pods.csv"
    for file, text in zip(files, blocks("observability/capacity-planning.md", "text"), strict=True):
        file.write_text(text)

    assert "longest 50m 0 " in " ".join(run_example(f"estimate {files[0]} {files[1]}").split())


def test_a_federation_adds_fewer_nodes_from_the_example_pool():
    pool = "--pool extra=16cpu,64Gi,max=6"
    output = run_example(f"estimate bursts --pods 600 --nodes 3 --trials 0 {pool}")

    assert pool in PAGE.read_text()
    assert "nodes added 0 16 0 8 " in " ".join(output.split())
