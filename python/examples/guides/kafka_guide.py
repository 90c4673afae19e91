"""The consumer of docs/workflows/webhooks.md: `python kafka_guide.py BROKERS`."""

import sys
from base64 import b64encode
from contextlib import closing

from confluent_kafka import Consumer, KafkaException, Message
from pydantic import ValidationError

import holdfast as hf
from webhooks_workflows import Review, Signup, review, welcome

SETTINGS = {"group.id": "welcome", "enable.auto.commit": False, "auto.offset.reset": "earliest"}


def start_run(client: hf.Client, message: Message) -> None:
    run_id = f"{message.topic()}:{message.partition()}:{message.offset()}"
    value = message.value() or b""
    try:
        client.start(welcome, run_id, Signup.model_validate_json(value))
    except ValidationError:
        client.start(review, f"review-{run_id}", Review(reason="unreadable message", data=b64encode(value).decode()))
    except hf.ClientError as error:
        if error.kind != hf.ErrorKind.ID_CONFLICT:  # an earlier version of this code has started its run
            raise


def consume_one(client: hf.Client, consumer: Consumer) -> None:
    while (message := consumer.poll(1)) is None:
        pass
    if message.error():
        raise KafkaException(message.error())
    start_run(client, message)
    consumer.commit(message=message, asynchronous=False)


def consume(client: hf.Client, brokers: str) -> None:
    with closing(Consumer({"bootstrap.servers": brokers, **SETTINGS})) as consumer:
        consumer.subscribe(["signups"])
        while True:
            consume_one(client, consumer)


if __name__ == "__main__":
    consume(hf.Client(), sys.argv[1])
