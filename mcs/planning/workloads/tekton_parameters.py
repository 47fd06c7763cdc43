"""The parameters, `when` conditions and matrices of Tekton.

Sources: matrix_types.go and when_expressions.go in pkg/apis/pipeline/v1, and
pkg/reconciler/pipelinerun/resources/apply.go, in github.com/tektoncd/pipeline.
"""

from __future__ import annotations

import json
import math
import re
from collections import ChainMap
from collections.abc import Mapping
from itertools import product
from typing import Final

from mcs.errors import CannotTell
from mcs.kubernetes.json_data import Json
from mcs.planning.workloads.expansion_budget import ExpansionBudget
from mcs.planning.workloads.manifest_objects import Fields
from mcs.planning.workloads.step_pods import format_value, replace_variables, require_known_value

UNKNOWN: Final = re.compile(r"\$\([^)\n]{0,80}\)?")
"""Matches a variable that has not been replaced."""

_VARIABLE: Final = re.compile(r"\$\(([^()]{1,300})\)")
# In JSON text, a backslash precedes each double quotation mark.
_PARAMETER: Final = re.compile(
    r"(?:inputs\.)?params(?:\.(?P<name>[-\w]+)|\[\\?[\"'](?P<quoted>[-\w.]+)\\?[\"']\])"
    r"(?:\[(?P<index>[0-9]{1,9})\]|\[\*\]|\.(?P<key>[-\w]+))?"
)


class TektonParameters:
    """The parameter values of a Tekton Pipeline or Task, as far as the manifest gives them.

    A value is a string, a list or a mapping. A value that comes from a task's result still contains
    its variable.
    """

    def __init__(
        self, values: ChainMap[str, object], context: Mapping[str, str], budget: ExpansionBudget
    ) -> None:
        self._values, self._context, self._budget = values, context, budget

    def add(self, values: Json, defaults: Json, *, inherit: bool = True) -> TektonParameters:
        """Return the parameters of a pipeline or a task that receives `values`.

        Only an inline task inherits the parameters of its pipeline, which override its defaults.
        """
        self._budget.count_characters(10 * len(values))
        # An object parameter takes the keys that it lacks from its default.
        completed: Json = {
            name: default | value
            for name, value in values.items()
            if isinstance(value, dict) and isinstance(default := defaults.get(name), dict)
        }
        inherited = self._values.maps if inherit else []
        layers = ChainMap[str, object](completed, values, *inherited, defaults)
        return TektonParameters(layers, self._context, self._budget)

    def substitute(self, fields: Fields) -> Fields:
        """Return a copy of a mapping in whose strings the known variables are replaced."""
        return Fields(self._replace(fields.data), fields.title, fields.path)

    def evaluate(self, value: object) -> object:
        """Return the value of a parameter, which may refer to a whole list or object."""
        if isinstance(value, str) and (match := _VARIABLE.fullmatch(value)):
            whole = self._find(match[1])
            if isinstance(whole, list | dict):
                self._budget.count_characters(len(json.dumps(whole)))
                return whole
        if isinstance(value, list):
            items = map(self.evaluate, value)
            return [part for item in items for part in (item if isinstance(item, list) else [item])]
        return self._replace({"value": value})["value"]

    def evaluate_list(self, holder: Fields) -> Json:
        """Return the values of the list `params` in a mapping, by name."""
        return {name: self.evaluate(value) for name, value in read_parameters(holder).items()}

    def _replace(self, data: Json) -> Json:
        def find_text(name: str) -> str | None:
            value = self._find(name)
            return None if value is None or isinstance(value, list | dict) else format_value(value)

        result: Json = json.loads(replace_variables(data, _VARIABLE, find_text, self._budget))
        return result

    def _find(self, variable: str) -> object:
        if (match := _PARAMETER.fullmatch(variable)) is None:
            return self._context.get(variable)
        value = self._values.get(match["name"] or match["quoted"])
        if match["key"]:
            return value.get(match["key"]) if isinstance(value, dict) else None
        if match["index"]:
            index = int(match["index"])
            return value[index] if isinstance(value, list) and index < len(value) else None
        return value


def read_parameters(holder: Fields, field: str = "value") -> Json:
    """Map the name of each parameter in `params` to one of its fields, such as `value`."""
    items = holder.list_objects("params")
    return {item.get_text("name"): item.data[field] for item in items if item.has(field)}


def evaluate_when(task: Fields, parameters: TektonParameters) -> bool:
    """Return whether all `when` conditions of a pipeline task hold.

    Raises:
        CannotTell: A condition depends on the run, or is a CEL expression.
    """
    results = []
    for condition in task.list_objects("when"):
        if condition.has("cel"):
            raise CannotTell("mcs cannot evaluate the CEL expression in `when`")
        value = parameters.evaluate(condition.data.get("input") or "")
        values = parameters.evaluate(condition.data.get("values"))
        if not isinstance(values, list):
            raise condition.build_error("values", "is not a list: use a list of strings")
        require_known_value("when", [value, values], UNKNOWN)
        is_in = format_value(value) in map(format_value, values)
        results.append(is_in == (condition.get_choice("operator", ("in", "notin")) == "in"))
    return all(results)


def list_combinations(
    task: Fields, parameters: TektonParameters, budget: ExpansionBudget
) -> list[Json]:
    """Return the matrix parameters of each run of a pipeline task (`Matrix.FanOut`).

    A task without a matrix runs once.

    Raises:
        CannotTell: The number of runs depends on a result.
    """
    matrix = task.get_object("matrix")
    includes = [parameters.evaluate_list(each) for each in matrix.list_objects("include")]
    axes: dict[str, list[object]] = {}
    for name, values in parameters.evaluate_list(matrix).items():
        # A reference to a task's result normally stands for one item. A reference with `[*]`
        # expands to an unknown number of items, so the number of runs is unknown too.
        if not isinstance(values, list) or "[*])" in json.dumps(values) or includes:
            require_known_value("matrix", values, UNKNOWN)
        if not isinstance(values, list):
            raise matrix.build_error("params", "has a value that is not a list: use a list")
        axes[name] = values
    if not axes:
        budget.count_steps(len(includes) or 1)
        return includes or [{}]
    count = math.prod(map(len, axes.values()))
    budget.count_steps(count + len(includes))
    # The loop below compares each `include` entry with each combination. Charge that work to the
    # budget first.
    budget.count_characters((count + len(includes)) * (10 * len(axes) + len(json.dumps(includes))))
    combinations = [dict(zip(axes, values, strict=True)) for values in product(*axes.values())]
    for combination in combinations:
        for include in includes:
            if all(combination.get(name, value) == value for name, value in include.items()):
                combination.update(include)
    for include in includes if combinations else ():
        is_used = any(each.get(k) == v for each in combinations for k, v in include.items())
        if include and not is_used:
            combinations.append(include)
    return combinations
