"""Executes workflow functions, and finds their mistakes."""
