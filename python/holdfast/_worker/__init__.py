"""The worker, which registers code with a host and gets its turns and steps."""
