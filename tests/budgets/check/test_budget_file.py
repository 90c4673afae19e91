"""A count that leaves its budget is noticed, in both directions."""

from pathlib import Path

from .budget_file import Count, Values, find_misfits, read, update

COMMANDS = Count("step", "rust", "commands", 1000)
ALLOCATIONS = Count("step", "node", "allocations", 1000)


def report(budgets: Values, measured: Values) -> str:
    return "\n".join(map(str, find_misfits(budgets, measured)))


def test_one_more_command_in_a_whole_load_exceeds_the_budget() -> None:
    assert not report({COMMANDS: 1.003}, {COMMANDS: COMMANDS.per_unit(1003)})
    found = report({COMMANDS: 1.003}, {COMMANDS: COMMANDS.per_unit(1004)})
    assert found.startswith("[step.rust] commands at size 1000 is 1.004, ABOVE its budget of 1.003.")


def test_a_margin_ends_on_both_sides_of_the_budget() -> None:
    assert "Lower the budget" in report({ALLOCATIONS: 100}, {ALLOCATIONS: 96})
    assert not report({ALLOCATIONS: 100}, {ALLOCATIONS: 98})
    assert not report({ALLOCATIONS: 100}, {ALLOCATIONS: 102})
    assert "ABOVE" in report({ALLOCATIONS: 100}, {ALLOCATIONS: 104})


def test_each_count_needs_a_budget_and_each_budget_a_count() -> None:
    assert "has no budget" in report({}, {COMMANDS: 0})
    assert "is not measured" in report({COMMANDS: 0}, {})


def test_an_update_changes_only_the_budgets_that_do_not_fit(tmp_path: Path) -> None:
    file = tmp_path / "budgets.toml"
    file.write_text("# Budgets\n[step]\nnode.allocations.1000 = 2000\nrust.commands.1000 = 1\nrust.old.1000 = 1\n")
    update(file, list(find_misfits(read(file), {ALLOCATIONS: 2020, COMMANDS: 2.5})))
    assert read(file) == {ALLOCATIONS: 2000, COMMANDS: 2.5}
    assert file.read_text().startswith("# Budgets\n")
