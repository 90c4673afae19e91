"""Lets a step commit its transaction in the database of the program once."""
