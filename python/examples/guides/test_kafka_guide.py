"""Tests of the consumer of docs/workflows/webhooks.md, with the mock broker of librdkafka on loopback."""

import socket
from base64 import b64decode
from collections.abc import Iterator
from contextlib import closing
from typing import Any, NoReturn

import pytest
from confluent_kafka import OFFSET_INVALID, Consumer, Producer, TopicPartition

import holdfast as hf
import kafka_guide as guide
import webhooks_workflows as workflows
from holdfast.testing import Cluster

ADA = b'{"email": "ada@example.com"}'
PARTITION = TopicPartition("signups", 2)
PATIENCE_S = 60


class Broker:
    def __init__(self, producer: Producer) -> None:
        self._producer = producer
        [broker] = producer.list_topics(timeout=PATIENCE_S).brokers.values()
        self.address = f"{broker.host}:{broker.port}"
        self._settings = {"bootstrap.servers": self.address, "fetch.wait.max.ms": 10, **guide.SETTINGS}

    def send(self, *values: bytes | None) -> None:
        for value in values:
            self._producer.produce(PARTITION.topic, value, partition=PARTITION.partition)
        assert self._producer.flush(PATIENCE_S) == 0

    def consume(self, client: hf.Client, count: int, kind: type[Consumer] = Consumer) -> None:
        """Continues at the committed offset. The partition is assigned, because joining a group takes seconds."""
        with closing(kind(self._settings)) as consumer:
            consumer.assign([PARTITION])
            for _ in range(count):
                guide.consume_one(client, consumer)

    def committed(self) -> int:
        with closing(Consumer(self._settings)) as consumer:
            return consumer.committed([PARTITION], PATIENCE_S)[0].offset


class Crash(BaseException):
    pass


class CrashesBeforeCommit(Consumer):
    def commit(self, *args: Any, **kwargs: Any) -> NoReturn:
        raise Crash


@pytest.fixture
def broker(holdfast: Cluster) -> Iterator[Broker]:
    holdfast.serve(workflows)
    with Producer({"test.mock.num.brokers": 1}) as producer:
        yield Broker(producer)


def test_a_crash_between_the_start_and_the_commit_starts_nothing_twice(holdfast: Cluster, broker: Broker) -> None:
    broker.send(ADA, ADA)
    with pytest.raises(Crash):
        broker.consume(holdfast, 1, CrashesBeforeCommit)
    assert holdfast.run("signups:2:0").result() == "welcomed ada@example.com"
    assert broker.committed() == OFFSET_INVALID

    broker.consume(holdfast, 2)
    assert sorted((run.id, run.generation) for run in holdfast.runs()) == [("signups:2:0", 1), ("signups:2:1", 1)]
    assert broker.committed() == 2


def test_no_offset_is_committed_while_the_cluster_is_unreachable(broker: Broker) -> None:
    broker.send(ADA)
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        with hf.Client(f"127.0.0.1:{refusing.getsockname()[1]}", timeout=0.1) as client, pytest.raises(hf.ClientError):
            guide.consume(client, broker.address)
    assert broker.committed() == OFFSET_INVALID


def test_an_unreadable_message_is_kept_and_does_not_block_its_partition(holdfast: Cluster, broker: Broker) -> None:
    unreadable = [b"{", b'{"email": 7}', b'{"email": "\xff"}', rb'{"email": "\ud800"}', None]
    broker.send(*unreadable, ADA)
    broker.consume(holdfast, 6)
    assert holdfast.run("signups:2:5").result() == "welcomed ada@example.com"
    assert broker.committed() == 6
    for offset, value in enumerate(unreadable):
        run = holdfast.run(f"review-signups:2:{offset}", workflows.review)
        run.signal(workflows.HANDLED, True)
        assert b64decode(run.result()) == (value or b"")


def test_a_message_that_has_started_its_run_with_another_input_is_passed(holdfast: Cluster, broker: Broker) -> None:
    holdfast.start(workflows.welcome, "signups:2:0", workflows.Signup(email="older@example.com"))
    broker.send(ADA)
    broker.consume(holdfast, 1)
    assert broker.committed() == 1
