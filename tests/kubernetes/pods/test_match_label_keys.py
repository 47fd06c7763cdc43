from mcs.kubernetes.pods.match_label_keys import expand_match_label_keys

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"
LABELS = {"app": "web", "hash": "5d"}


def rule(**labels):
    return {"topologyKey": "zone", "labelSelector": {"matchLabels": labels}}


def test_match_label_keys_are_expanded_to_selector_expressions():
    same = {"key": "hash", "operator": "In", "values": ["5d"]}
    other = {"key": "app", "operator": "NotIn", "values": ["web"]}
    # The source's API server may already have added the expression.
    for before in ([], [same]):
        selector = {"labelSelector": {"matchExpressions": before}}
        keys = {"matchLabelKeys": ["hash", "none"], "mismatchLabelKeys": ["app"]}
        spec = {"topologySpreadConstraints": [{**selector, **keys}]}

        expand_match_label_keys(spec, LABELS)

        assert spec["topologySpreadConstraints"] == [
            {"labelSelector": {"matchExpressions": [same, other]}}
        ]
