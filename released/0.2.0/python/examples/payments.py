"""Payments that report their effects to `jepsen prove`, which finds those that happen twice.

Make a proof with `jepsen prove --worker 'python payments.py' --start 'pay="{run}"' --kills 10`.
"""

import json
import os
import urllib.request

import holdfast as hf


@hf.step
def charge(order: str, attempt: hf.Attempt) -> str:
    report_effect(attempt, "charge")  # where a real step calls the bank, with the same key
    return f"{order} is paid"


@hf.workflow
async def pay(cx: hf.Cx, order: str) -> str:
    return await cx.step(charge, order)


def report_effect(attempt: hf.Attempt, effect: str) -> None:
    """Reports an effect as a service would receive it. Outside of a proof, this does nothing."""
    if sink := os.environ.get("JEPSEN_SINK"):
        body = {"run": attempt.run_id, "effect": effect, "key": attempt.idempotency_key, "fence": attempt.fence}
        headers = {"Content-Type": "application/json"}
        request = urllib.request.Request(f"http://{sink}/effects", json.dumps(body).encode(), headers)
        urllib.request.urlopen(request, timeout=2).close()  # an error retries the step


if __name__ == "__main__":
    hf.serve(pay, charge, queue="payments")
