"""What a program declares: workflows, steps and entities."""
