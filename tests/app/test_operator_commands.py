"""Operator commands name the kubectl commands that complete them."""

from mcs.app.operator_commands import format_drain_hint
from mcs.events.observations import OperatorAction, OperatorCommanded, VirtualNodeObserved
from tests.log_builder import World, node, proxy


def test_a_cordon_lists_a_drain_for_each_source_with_remote_pods_in_the_cluster():
    world = World()
    world.join("c2", node(), proxies=[proxy("local", may_stay=True)])
    world.join("c1", proxies=[proxy()])
    world.join("c3", proxies=[VirtualNodeObserved(target="c2", cordoned=True)])
    world.cycle()

    def list_commands(verb, cluster):
        command = OperatorCommanded(id="1", verb=OperatorAction(verb), cluster=cluster)
        return format_drain_hint(world.state, command).split("\n  ")[1:]

    assert list_commands("cordon", "c2") == [
        "kubectl --context c1 drain mcs-c2 --ignore-daemonsets"
    ]
    assert list_commands("uncordon", "c2") == ["kubectl --context c3 uncordon mcs-c2"]
    assert list_commands("cordon", "c3") == []
