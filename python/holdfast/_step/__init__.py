"""Executes the attempts of steps."""
