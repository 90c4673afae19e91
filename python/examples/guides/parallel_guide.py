"""The examples of docs/workflows/parallel.md: joins, races, branches, maps and child runs."""

import asyncio
from dataclasses import dataclass
from datetime import timedelta

import holdfast as hf


@hf.step
def render(page: str) -> str:
    return f"<h1>{page}</h1>"


@hf.step
def upload(html: str) -> str:
    return f"{len(html)} bytes"


@hf.workflow
async def publish(cx: hf.Cx, pages: list[str]) -> list[str]:
    async def publish_page(page: str) -> str:
        html = await cx.step(render, page)
        return await cx.step(upload, html, key_name=page)

    return await asyncio.gather(*(publish_page(page) for page in pages))


@hf.step
def mail(reader: str) -> None:
    if "@" not in reader:
        raise hf.Fail("BAD_ADDRESS", f"{reader} is no address")


@hf.workflow
async def newsletter(cx: hf.Cx, readers: list[str]) -> list[str]:
    sent = await asyncio.gather(*(cx.step(mail, reader) for reader in readers), return_exceptions=True)
    return [reader for reader, outcome in zip(readers, sent, strict=True) if isinstance(outcome, hf.StepFailed)]


@hf.step
def ask_price(agency: str) -> int:
    if agency == "slow":
        raise hf.NotYet(timedelta(hours=1))
    return 420


@hf.workflow
async def price(cx: hf.Cx, agencies: list[str]) -> int | None:
    try:
        async with asyncio.timeout(60):  # a durable timer
            _position, cents = await cx.race(*(cx.step(ask_price, agency) for agency in agencies))
            return cents
    except TimeoutError:
        return None


@hf.workflow
async def update(cx: hf.Cx, host: str) -> str:
    await cx.sleep(60)
    if host.startswith("down"):
        raise hf.Fail("HOST_DOWN", f"{host} does not answer")
    return host


@hf.workflow
async def roll_out(cx: hf.Cx, hosts: list[str]) -> list[str]:
    updates = (cx.child(update, host) for host in hosts)
    return await cx.branches(updates, max_in_flight=2, tolerate=1)


@hf.step
def resize(photo: int) -> int:
    if photo == 3:
        raise ValueError("not a photo")
    return 1000


@dataclass
class Summary:
    size: int
    broken: list[int]


@hf.workflow
async def gallery(cx: hf.Cx, photos: int) -> Summary:
    retry = hf.Retry(max_attempts=3, then="fail")
    # With `map_settled` instead of `map`, a broken photo does not stop the others.
    resized = await cx.map_settled(resize, range(photos), max_in_flight=200, retry=retry)
    return Summary(
        size=sum(outcome for outcome in resized if isinstance(outcome, int)),
        broken=[photo for photo, outcome in enumerate(resized) if isinstance(outcome, hf.StepFailed)],
    )


@hf.step
def hand_over(address: str) -> str:
    return f"parcel to {address}"


@hf.workflow
async def survey(cx: hf.Cx, parcels: int) -> str:
    await cx.sleep(timedelta(days=7))
    return f"asked about {parcels} parcels"


@hf.workflow
async def shipment(cx: hf.Cx, address: str) -> str:
    if not address:
        raise hf.Fail("NO_ADDRESS", "the parcel has no address")
    return await cx.step(hand_over, address)


@hf.workflow
async def order(cx: hf.Cx, addresses: list[str]) -> list[str]:
    parcels = await asyncio.gather(*(cx.child(shipment, address) for address in addresses))
    await cx.detach(survey, len(addresses))  # it continues when the order has ended
    return parcels
