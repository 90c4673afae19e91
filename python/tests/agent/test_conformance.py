"""The conformance suite that Pydantic AI has for engines, with a real node."""

import asyncio
import uuid
from collections.abc import Iterator

import pytest
from pydantic_ai import Agent
from pydantic_ai.durable_exec.conformance import DurableEngineSuite, EngineRun

import holdfast as hf
from holdfast.pydantic_ai import HoldfastDurability, durable
from support import PATIENCE_S, running_node

LAST_STEP = "end"
agents: dict[str, Agent[None, str]] = {}


@hf.workflow
async def run_agent(cx: hf.Cx, prompt: str) -> str:
    with durable(cx):
        result = await agents[cx.run_id].run(prompt)
    await cx.run(LAST_STEP, lambda: None)
    return result.output


class Engine:
    """Recovers a run with a restart from a step, which replays the function on the journal before that step."""

    name = "Holdfast"

    def __init__(self, client: hf.Client) -> None:
        self._client = client

    def durability(self) -> HoldfastDurability[None]:
        return HoldfastDurability()

    async def run(self, agent: Agent[None, str], prompt: str) -> EngineRun:
        id = str(uuid.uuid4())
        agents[id] = agent
        return await asyncio.to_thread(self._outcome, self._client.start(run_agent, id, prompt))

    async def recover(self, run: EngineRun, *, after: int | None = None) -> EngineRun:
        handle = self._client.run(run.id, run_agent)
        if after is None:
            handle.restart(LAST_STEP)
        else:
            step = _steps_of(handle)[after]
            handle.restart(f"#{step.entry}")
        return await asyncio.to_thread(self._outcome, handle)

    def _outcome(self, run: hf.Run[str]) -> EngineRun:
        output: str | BaseException
        try:
            output = run.result(PATIENCE_S)
        except (hf.RunFailed, hf.ClientError) as error:
            output = error
        failed = {outcome.entry for row in run.journal() for outcome in row.outcomes if outcome.kind == "failed"}
        steps = {step.entry: step.name.partition(".")[2] for step in _steps_of(run)}
        units = [name for entry, name in steps.items() if entry not in failed]
        return EngineRun(run.id, output, units, failed=[name for entry, name in steps.items() if entry in failed])


def _steps_of(run: hf.Run[str]) -> list[hf.Intent]:
    intents = (intent for row in run.journal() for intent in row.intents)
    return [intent for intent in intents if intent.kind == "step" and intent.name != LAST_STEP]


@pytest.fixture(scope="module")
def client(tmp_path_factory: pytest.TempPathFactory) -> Iterator[hf.Client]:
    with (
        running_node(tmp_path_factory.mktemp("node")) as node,
        hf.Worker(run_agent, queue="agents", client=node.client),
    ):
        yield node.client


class TestHoldfast(DurableEngineSuite):
    @pytest.fixture
    def anyio_backend(self) -> str:
        return "asyncio"

    @pytest.fixture
    def engine(self, client: hf.Client) -> Engine:
        return Engine(client)
