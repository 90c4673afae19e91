"""Measures the loads of tests/budgets/budgets.toml, and compares their counts with it."""
