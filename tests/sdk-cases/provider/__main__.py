"""Prints the URL of a provider, and serves until stdin closes."""

import sys

from .server import Provider

with Provider() as provider:
    print(provider.url, flush=True)
    sys.stdin.read()
