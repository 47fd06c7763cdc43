from mcs.admission.agent_policies import build_agent_policies
from mcs.admission.change_policy import build_unsupported_changes_policy
from mcs.admission.policies import (
    build_delegate_labels_policy,
    build_policy_binding,
    build_proxy_namespace_policy,
    build_virtual_node_deletion_policy,
    quote_cel,
)
from mcs.names import Keys

KEYS = Keys()


def policies():
    made = build_agent_policies("mcs-system", "me", KEYS)
    limits = [each for each in made if each["kind"] == "ValidatingAdmissionPolicy"]
    of_all = [
        build_proxy_namespace_policy(),
        build_delegate_labels_policy("me", KEYS),
        build_unsupported_changes_policy(KEYS),
        build_virtual_node_deletion_policy("me"),
    ]
    return [*of_all, *limits]


def test_each_admission_policy_has_one_match_condition_that_uses_no_cel_variables():
    for policy in policies():
        [condition] = policy["spec"]["matchConditions"]
        assert "variables." not in condition["expression"]


def test_each_agent_policy_applies_only_to_the_agent_and_has_a_binding():
    made = build_agent_policies("mcs-system", "it's me", KEYS)

    names = {"ValidatingAdmissionPolicy": [], "ValidatingAdmissionPolicyBinding": []}
    for each in made:
        names[each["kind"]].append(each["metadata"]["name"])
        if "matchConditions" in each["spec"]:
            [condition] = each["spec"]["matchConditions"]
            assert condition["expression"] == r"request.userInfo.username == 'it\'s me'"
    assert names["ValidatingAdmissionPolicy"] == names["ValidatingAdmissionPolicyBinding"]


def test_a_policy_binding_denies_by_default():
    spec = build_policy_binding("p")["spec"]

    assert spec == {"policyName": "p", "validationActions": ["Deny"]}


def test_cel_string_literals_escape_quotes_and_backslashes():
    assert quote_cel("a'b\\") == r"'a\'b\\'"
