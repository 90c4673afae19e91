"""The code of docs/workflows/databases.md: a stock that each order counts down once."""

from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column, sessionmaker

import holdfast as hf

sessions = sessionmaker()


class Table(DeclarativeBase):
    pass


hf.steps_table(Table.metadata)


class Stock(Table):
    __tablename__ = "stock"
    sku: Mapped[str] = mapped_column(primary_key=True)
    count: Mapped[int]


@hf.step
@hf.once(sessions, from_start=True)  # this step has never run without `once`
def reserve(session: Session, sku: str) -> int:
    stock = session.get_one(Stock, sku, with_for_update=True)
    stock.count -= 1
    if stock.count < 0:
        raise hf.Fail("SOLD_OUT")  # rolls back
    return stock.count


@hf.step
@hf.once(sessions, from_start=True)
def release(session: Session, undo: hf.Undo[str, int]) -> None:
    session.get_one(Stock, undo.input, with_for_update=True).count += 1


@hf.workflow
async def reserve_all(cx: hf.Cx, skus: list[str]) -> None:
    for sku in skus:
        await cx.step(reserve, sku, undo=release)
