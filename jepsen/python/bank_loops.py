"""Accounts for `jepsen bank` as loops, written as the manual of release 0.3.0 advises.

They show that the audit can fail. They take the payments `deposit`, `withdraw`, `pay` and `call`.
"""

from outside_bank import Booking, Payment, Statement, Wire, look_up, send_wire

import holdfast as hf

CREDIT = hf.Request[Payment, int]("credit")
DEBIT = hf.Request[Payment, int]("debit")
PAY = hf.Request[Payment, int]("pay")
CALL = hf.Request[Payment, int]("call")
STATEMENT = hf.Request[None, Statement]("statement")

client = hf.Client()


@hf.step(retry=hf.Retry.never())
def credit_payee(payment: Payment, attempt: hf.Attempt) -> None:
    # The request stays in the queue after the timeout, so the payee gets money that nobody has paid.
    client.entity(account, payment.payee).request(CREDIT, payment, id=attempt.idempotency_key, timeout=0.2)


async def handle_requests(cx: hf.Cx, limit: int) -> None:
    state = cx.folded(Statement) or Statement(0, [])

    def book(payment: Payment, cents: int) -> None:
        state.cents += cents
        state.bookings.append(Booking(payment.id, cents))

    for _ in range(100):
        request = await cx.receive(CREDIT, DEBIT, PAY, CALL, STATEMENT)
        if statement := request.of(STATEMENT):
            statement.reply(state)
        elif credit := request.of(CREDIT):
            book(credit.input, credit.input.cents)
            credit.reply(0)
        elif debit := request.of(DEBIT) or request.of(PAY) or request.of(CALL):
            payment = debit.input
            if payment.cents > limit:
                debit.refuse("OVER_LIMIT", "the payment is too large")
            elif payment.cents > state.cents:
                debit.refuse("NO_FUNDS", "the balance is too low")
            elif await deliver(cx, payment):
                book(payment, -payment.cents)
                debit.reply(0)
            else:
                debit.refuse("TIMED_OUT", "the payee does not answer")
    cx.fold(state)


async def deliver(cx: hf.Cx, payment: Payment) -> bool:
    try:
        if payment.kind == "pay":
            # The key has the number of the operation, which another payment can get after a restore.
            await cx.step(send_wire, Wire(payment.id, 0, payment.cents))
        elif payment.kind == "call":
            await cx.step(look_up, payment.id)
            await cx.step(credit_payee, payment)
    except hf.StepFailed:
        return False
    return True


@hf.workflow
async def account(cx: hf.Cx) -> None:
    await handle_requests(cx, limit=200)


@hf.workflow(name="account", version=3)
async def generous_account(cx: hf.Cx) -> None:
    await handle_requests(cx, limit=350)


if __name__ == "__main__":
    hf.serve(account, generous_account, look_up, send_wire, credit_payee, queue="bank")
