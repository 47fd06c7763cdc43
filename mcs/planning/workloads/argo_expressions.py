"""The variables, conditions and loops of Argo Workflows.

mcs evaluates simple `{{variables}}`, and conditions that compare known values for equality. It does
not evaluate `{{=expressions}}`.

Sources: `expandStep`, `expandSequence`, `processItem` and `shouldExecute` in workflow/controller,
and workflow/common/ancestry.go, in github.com/argoproj/argo-workflows.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Mapping
from typing import Final

from mcs.errors import CannotTell
from mcs.planning.workloads.expansion_budget import ExpansionBudget
from mcs.planning.workloads.manifest_objects import Fields
from mcs.planning.workloads.step_pods import (
    format_value,
    replace_variables,
    require_known_value,
)

Variables = Mapping[str, str]
"""The known variables by name, such as `inputs.parameters.size`."""

VARIABLE: Final = re.compile(r"\{\{\s{0,9}([-\w.]{1,300})\s{0,9}\}\}")
UNKNOWN: Final = re.compile(r"\{\{[^}\n]{0,80}\}{0,2}")
"""Matches a variable or an expression that has not been replaced."""

_INTEGER: Final = re.compile(r"[-+]?[0-9]{1,18}")
_NUMBER: Final = re.compile(r"-?[0-9]{1,18}(\.[0-9]{1,18})?")
_WORD: Final = re.compile(r"[A-Za-z]\w*|'[^'\"\\]*'|\"[^'\"\\]*\"", re.ASCII)
_COMPARISON: Final = re.compile(r"(==|!=)")
_PARENTHESES: Final = re.compile(r"\(([^()]*)\)")
_MAX_PARENTHESES_DEPTH: Final = 20
_SEQUENCE_FORMAT: Final = re.compile(r"[^%]{0,253}%0?[0-9]?[dxX][^%]{0,253}")
_TASK_RESULT: Final = re.compile(r"([a-zA-Z0-9][-a-zA-Z0-9]*)(?:\.([A-Z][a-zA-Z]+))?")
_FAILURES: Final = frozenset({"Failed", "Errored", "AllFailed"})
UNKNOWN_RESULT: Final = "Unknown"
"""The result of a task that either succeeds or is skipped, depending on the run."""
_RESULTS_OF_BARE_TASK: Final = frozenset({"Succeeded", "Skipped", "Daemoned", UNKNOWN_RESULT})


def substitute(fields: Fields, variables: Variables, budget: ExpansionBudget) -> Fields:
    """Return a copy of a mapping in which the known variables are replaced."""
    text = replace_variables(fields.data, VARIABLE, variables.get, budget)
    return Fields(json.loads(text), fields.title, fields.path)


def list_loop_variables(step: Fields, budget: ExpansionBudget) -> list[Variables]:
    """Return the `item` variables for each run of a step. A step without a loop runs once.

    Raises:
        CannotTell: The items are not known before the run.
    """
    items = step.data.get("withItems")
    if not items and (text := step.get_text("withParam")):
        try:
            items = json.loads(text)
        except (ValueError, RecursionError):
            require_known_value("withParam", text, UNKNOWN)
            items = text
        if not isinstance(items, list):
            raise step.build_error("withParam", "is not a JSON list: correct it")
    elif not items and step.has("withSequence"):
        return [
            {"item": text} for text in _expand_sequence(step.get_object("withSequence"), budget)
        ]
    elif not items:
        budget.count_steps(1)
        return [{}]
    if not isinstance(items, list):
        raise step.build_error("withItems", "is not a list: use a list")
    budget.count_steps(len(items))
    try:
        return [_list_item_variables(item) for item in items]
    except RecursionError:
        raise step.build_error("withParam", "is nested too deeply: use fewer levels") from None


def _list_item_variables(item: object) -> Variables:
    members = item.items() if isinstance(item, dict) else ()
    return {"item": format_value(item)} | {f"item.{key}": format_value(v) for key, v in members}


def _expand_sequence(sequence: Fields, budget: ExpansionBudget) -> list[str]:
    def parse(key: str) -> int:
        text = format_value(sequence.data.get(key))
        require_known_value("withSequence", text, UNKNOWN)
        if not _INTEGER.fullmatch(text):
            raise sequence.build_error(key, "is not a whole number of up to 18 digits: correct it")
        return int(text)

    start = parse("start") if sequence.has("start") else 0
    if sequence.has("end"):
        end = parse("end")
    elif count := parse("count"):
        end = start + count - 1
    else:
        return []
    budget.count_steps(abs(end - start) + 1)
    direction = 1 if start <= end else -1
    numbers = range(start, end + direction, direction)
    item_format = sequence.get_text("format", "%d")
    # Argo formats the number with Go's `Sprintf`, which matches Python's `%` operator only for
    # simple formats. With any other format, the variable stays unreplaced.
    is_simple = _SEQUENCE_FORMAT.fullmatch(item_format) is not None
    return [item_format % number if is_simple else "{{item}}" for number in numbers]


def evaluate_when(condition: str) -> bool:
    """Return the value of a `when` condition whose known variables have been replaced.

    Raises:
        CannotTell: The condition has an unknown variable, or an operator other than `==`, `!=`,
            `&&` and `||`.
    """
    require_known_value("when", condition, UNKNOWN)
    unsupported = CannotTell(f"mcs cannot evaluate the condition {condition[:80]!r}")

    def parse_operand(text: str) -> tuple[str, object]:
        if text in {"true", "false"}:
            return "boolean", text
        if _NUMBER.fullmatch(text):
            return "number", float(text)
        if _WORD.fullmatch(text):
            return "string", text.strip("'\"")
        raise unsupported

    def evaluate_term(term: str) -> bool:
        match [part.strip() for part in _COMPARISON.split(term)]:
            case ["true" | "false" as constant]:
                return constant == "true"
            case [left, operator, right]:
                return (parse_operand(left) == parse_operand(right)) == (operator == "==")
        raise unsupported

    return _evaluate_logic(condition, evaluate_term)


def get_depends(task: Fields) -> str:
    """Return the `depends` expression of a DAG task, which may be given as `dependencies`."""
    return task.get_text("depends") or " && ".join(task.list_texts("dependencies"))


def list_dependencies(depends: str) -> list[str]:
    """Return the names of the tasks in a `depends` expression."""
    return list(dict.fromkeys(match[1] for match in _TASK_RESULT.finditer(depends)))


def evaluate_depends(depends: str, results: Mapping[str, frozenset[str]]) -> bool:
    """Return whether a DAG task runs in a workflow in which no pod fails.

    Args:
        depends: The task's `depends` expression.
        results: For each earlier task, its results, such as `Succeeded`. The set is empty if mcs
            cannot tell whether Argo omits that task.

    Raises:
        CannotTell: The task runs only after a failure, or after a task that may not run.
    """
    unknown = CannotTell(f"it runs only if {depends[:80]!r} holds, which depends on the run")

    def evaluate_term(term: str) -> bool:
        positive = term.lstrip("! ")
        if positive in {"true", "false"}:
            value = positive == "true"
        elif (match := _TASK_RESULT.fullmatch(positive)) and results.get(match[1]):
            if match[2] and UNKNOWN_RESULT in results[match[1]]:
                raise unknown
            wanted = {match[2]} if match[2] else _RESULTS_OF_BARE_TASK
            value = not results[match[1]].isdisjoint(wanted)
        else:
            raise unknown
        return value != (term.count("!") % 2 == 1)

    if not depends or _evaluate_logic(depends, evaluate_term):
        return True
    if "!" in depends or any(match[2] in _FAILURES for match in _TASK_RESULT.finditer(depends)):
        raise unknown
    return False


def _evaluate_logic(expression: str, evaluate_term: Callable[[str], bool]) -> bool:
    """Evaluate an expression whose terms are combined with `&&`, `||` and parentheses."""

    def evaluate_flat(text: str) -> bool:
        # All terms are evaluated, so that a term that mcs does not understand is always reported.
        values = [
            [evaluate_term(term.strip()) for term in alternative.split("&&")]
            for alternative in text.split("||")
        ]
        return any(all(terms) for terms in values)

    for _ in range(_MAX_PARENTHESES_DEPTH):
        if "(" in expression:
            expression = _PARENTHESES.sub(
                lambda match: f" {str(evaluate_flat(match[1])).lower()} ", expression
            )
    return evaluate_flat(expression)
