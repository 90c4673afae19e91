"""Starts a run with the client that `scripts/test/openapi` has generated."""

import os

from holdfast_client import Client
from holdfast_client.api.runs import get_run, start
from holdfast_client.models import Run, Started, StartRequest

client = Client(base_url="http://" + os.environ["HOLDFAST_ENDPOINTS"])
started = start.sync(client=client, body=StartRequest(workflow="order", id="from-python", input_="1001"))
assert isinstance(started, Started) and started.created, started
run = get_run.sync(client=client, id="from-python")
assert isinstance(run, Run) and run.workflow == "order", run
print(f"openapi: a generated client started {run.id}")
