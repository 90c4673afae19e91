"""The examples of docs/workflows/limits.md: limits, serial keys and priorities."""

import asyncio
from dataclasses import dataclass

import holdfast as hf


@dataclass
class Response:
    status_code: int
    headers: dict[str, str]


class Crm:
    """Stands for a service behind HTTP. It refuses its next `refusals` requests, because it is busy."""

    def __init__(self) -> None:
        self.refusals = 0

    def put(self, customer: str) -> Response:
        if self.refusals:
            self.refusals -= 1
            return Response(429, {"Retry-After": "30"})
        return Response(200, {})


crm = Crm()


@hf.step(limit="crm")
def sync_customer(customer: str) -> None:
    response = crm.put(customer)
    if response.status_code == 429:
        raise hf.Throttled("crm", response.headers.get("Retry-After"))


@hf.workflow
async def sync_customers(cx: hf.Cx, customers: list[str]) -> int:
    await asyncio.gather(*(cx.step(sync_customer, customer) for customer in customers))
    return len(customers)


LIMITS = {"crm": hf.Limit(rate=10, per=1, concurrency=5)}  # `per` is in seconds, or a timedelta


def main() -> None:
    hf.serve(sync_customers, sync_customer, queue="customers", limits=LIMITS)


# An API that limits the rate of each account.


@hf.step
def bill_account(account: str) -> None:
    print(f"{account} is billed")


@hf.workflow
async def bill_accounts(cx: hf.Cx, accounts: list[str]) -> int:
    await asyncio.gather(*(cx.step(bill_account, account, limit=f"stripe:{account}") for account in accounts))
    return len(accounts)


STRIPE_LIMITS = {"stripe:*": hf.Limit(rate=20, per=1)}


# A fair share of an API for each customer.


@hf.step
def send_mail(number: int) -> None:
    print(f"mail {number} is sent")


@hf.workflow
async def send_campaign(cx: hf.Cx, mails: int) -> None:
    await asyncio.gather(*(cx.step(send_mail, number, limit="mail") for number in range(mails)))


def start_campaign(client: hf.Client, run_id: str, customer: str, mails: int) -> hf.Run[None]:
    return client.start(send_campaign, run_id, mails, tenant=customer)


MAIL_LIMITS = {"mail": hf.Limit(rate=10, per=1)}


# Changes of one account, one after the other.

balances = {"account-7": 0}


@hf.step
def read_balance() -> int:
    return balances["account-7"]


@hf.step
def write_balance(cents: int) -> None:
    balances["account-7"] = cents


@hf.workflow
async def deposit(cx: hf.Cx, cents: int) -> int:
    balance = await cx.step(read_balance) + cents
    await cx.sleep(1)  # without a serial key, another deposit would read the same balance meanwhile
    await cx.step(write_balance, balance)
    return balance


def accept_deposit(client: hf.Client, run_id: str, account: str, cents: int) -> None:
    client.start(deposit, run_id, cents, serial_key=account)


def sync_in_background(client: hf.Client, customers: list[str]) -> hf.Run[int]:
    return client.start(sync_customers, "sync-1", customers, priority=-10)  # all other work comes first


if __name__ == "__main__":
    main()
