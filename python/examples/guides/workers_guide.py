"""The code of docs/workflows/workers.md: a worker with options, and a step with a dependency."""

import logging
from datetime import timedelta

import holdfast as hf

log = logging.getLogger("shop")


class Warehouse:
    def __init__(self, stock: dict[str, int]) -> None:
        self._stock = stock  # in a real program, a connection pool

    @hf.step
    def count(self, product: str) -> int:
        log.info("counting %s", product)
        return self._stock.get(product, 0)


@hf.workflow
async def in_stock(cx: hf.Cx, product: str) -> bool:
    return await cx.step(Warehouse.count, product) > 0


def main() -> None:
    warehouse = Warehouse({"chair": 3})
    hf.serve(in_stock, warehouse, queue="warehouse", capacity=10, grace=timedelta(seconds=30))


LOG_FORMAT = "%(levelname)s run=%(holdfast_run)s step=%(holdfast_step)s %(message)s"
