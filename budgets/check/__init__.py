"""Measures the loads of budgets/budgets.toml, and compares their counts with it."""
