"""A chat with an agent as an entity: one run for each chat, and one request for each question."""

from datetime import timedelta

from pydantic_ai import Agent

import holdfast as hf
from fake_model import charge, model
from holdfast.pydantic_ai import AskForApproval, History, HoldfastDurability, current_attempt, durable

ASK = hf.Request[str, str]("ask")
TOKENS = hf.Stream[str]("tokens")

agent = Agent(
    model,
    name="support",
    capabilities=[
        AskForApproval(timeout=timedelta(days=1)),
        HoldfastDurability(tokens=TOKENS, idempotency_header="Idempotency-Key"),
    ],
)


@agent.tool_plain(requires_approval=True)
def refund(order: int) -> str:
    """Pays an order back."""
    attempt = current_attempt()
    assert attempt, "this agent only runs in workflows"
    charge("refund", attempt.idempotency_key)
    return f"Order {order} is refunded."


@hf.workflow
async def chat(cx: hf.Cx) -> None:
    history = cx.folded(History) or History()
    question = await cx.receive(ASK)
    cx.emit(TOKENS, question.id)  # the tokens of this answer stand between two such marks
    try:
        with durable(cx):
            result = await agent.run(question.input, message_history=history.messages())
    except hf.Fail as failure:
        question.refuse(failure.code, failure.message)
    else:
        question.reply(result.output)
        history = History(result.all_messages())
    cx.emit(TOKENS, question.id)
    cx.fold(history)
