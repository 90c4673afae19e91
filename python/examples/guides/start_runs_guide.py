"""The code of docs/workflows/start-runs.md: a client that starts runs, reads them and handles errors."""

from datetime import timedelta

import holdfast as hf
from code_guide import ADDRESS, STAGE, Order, checkout, delivery


def connect() -> hf.Client:
    return hf.Client(timeout=5)  # reads HOLDFAST_ENDPOINTS and HOLDFAST_KEY


def place_order(client: hf.Client, number: int, order: Order) -> str:
    run = client.start(checkout, f"order-{number}", order, timeout=timedelta(hours=1))
    return run.result()  # waits for the end of the run


def outcome(client: hf.Client, run_id: str, timeout: timedelta) -> str:
    try:
        return client.run(run_id, checkout).result(timeout)
    except hf.RunFailed as failed:
        return f"failed with {failed.code}"
    except TimeoutError:
        return "still open"


def send_address(client: hf.Client, run_id: str, address: str) -> None:
    client.run(run_id, delivery).signal(ADDRESS, address)


def stage(client: hf.Client, run_id: str) -> str | None:
    return client.run(run_id, delivery).view(STAGE)


def deliveries_of(client: hf.Client, customer: str) -> list[str]:
    runs = client.runs(workflow="delivery", attributes={"customer": customer}, limit=100)
    return [run.id for run in runs]


def try_to_start(client: hf.Client, run_id: str, order: Order) -> str:
    try:
        client.start(checkout, run_id, order)
    except hf.ClientError as error:
        if error.kind == hf.ErrorKind.ID_CONFLICT:
            return "another order has this ID"
        if error.kind == hf.ErrorKind.UNAVAILABLE:
            return "try again with the same ID"
        raise
    return "started"


async def place_order_async(client: hf.AsyncClient, number: int, order: Order) -> str:
    run = await client.start(checkout, f"order-{number}", order)
    return await run.result()


CHECKOUT = hf.Workflow[Order, str]("checkout")  # another program has the code


def order_elsewhere(client: hf.Client, order: Order) -> str:
    return client.start(CHECKOUT, "order-1001", order).result()
