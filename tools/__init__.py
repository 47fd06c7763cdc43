"""Helpers that run real programs for tests, benchmarks and demos. `mcs/` never imports them.

federation      runs mcs with NATS and several control planes
polling         waits for a condition
installation/   installs the programs that tests declare (`go/` pins their versions)
cluster/        control planes, kubelets and add-ons
servers/        NATS, Prometheus and other servers
third_party/    Argo, Kueue and other controllers
process/        child processes, ports and file locks
packaging/      the Helm chart, the Krew plugin and release files
demo/           demos on real control planes
"""

import importlib
import sys
from importlib.machinery import ModuleSpec
from types import CodeType, ModuleType

# Scripts outside of this repository import these modules directly from `tools`.
_ALIASES = {
    "tools.api": "tools.cluster.api",
    "tools.certificates": "tools.cluster.certificates",
    "tools.cluster_dns": "tools.cluster.cluster_dns",
    "tools.commands": "tools.cluster.commands",
    "tools.controlplane": "tools.cluster.controlplane",
    "tools.kube_proxy": "tools.cluster.kube_proxy",
    "tools.kubelet": "tools.cluster.kubelet",
    "tools.parts": "tools.installation.parts",
    "tools.registry": "tools.cluster.registry",
}


class _AliasImporter:
    """An import hook that resolves an alias to the module object that it stands for."""

    def find_spec(self, name: str, *_: object) -> ModuleSpec | None:
        return ModuleSpec(name, self) if name in _ALIASES else None  # type: ignore[arg-type]

    def create_module(self, _spec: ModuleSpec) -> None:
        return None

    def get_code(self, name: str) -> CodeType:
        """Return the code that `python -m` runs for an alias."""
        source = f"import runpy; runpy.run_module({_ALIASES[name]!r}, run_name='__main__')"
        return compile(source, name, "exec")

    def exec_module(self, module: ModuleType) -> None:
        # Both names must refer to one object, because scripts replace attributes of the module.
        sys.modules[module.__name__] = importlib.import_module(_ALIASES[module.__name__])


sys.meta_path.append(_AliasImporter())
