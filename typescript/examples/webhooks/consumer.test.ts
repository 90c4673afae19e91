// Tests of the consumer, with the mock broker of librdkafka. KAFKA_PYTHON names a Python that has confluent-kafka.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { suite, type TestContext, test } from "node:test";
import type { Client } from "holdfast";
import kafkajs, { type Consumer, Kafka } from "kafkajs";
import { consume } from "./consumer.ts";
import { clientWithoutCluster, runIds, serveWorkflows } from "./test-support.ts";
import { handled, welcome } from "./workflows.ts";

const ADA = Buffer.from('{"email": "ada@example.com"}');
const PARTITION = 2;
const NO_OFFSET = "-1";

async function brokerWith(t: TestContext, values: (Buffer | null)[]): Promise<Kafka> {
  const program = `${import.meta.dirname}/mock_broker.py`;
  const broker = spawn(process.env.KAFKA_PYTHON ?? "python3", [program], { stdio: ["pipe", "pipe", "inherit"] });
  t.after(() => broker.kill());
  const { value: address } = await createInterface(broker.stdout)[Symbol.asyncIterator]().next();
  assert.ok(address, "the broker has not started");
  const kafka = new Kafka({ brokers: [address], connectionTimeout: 60_000, logLevel: kafkajs.logLevel.NOTHING });
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic: "signups", messages: values.map((value) => ({ value, partition: PARTITION })) });
  await producer.disconnect();
  return kafka;
}

function newConsumer(kafka: Kafka, groupId = "welcome"): Consumer {
  const retry = { retries: 0, restartOnFailure: async () => false };
  return kafka.consumer({ groupId, maxWaitTimeInMs: 50, retry });
}

/** Consumes until this offset is committed, or throws the error with which the consumer crashes. */
async function consumeUntil(client: Client, consumer: Consumer, offset: string): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  consumer.on(consumer.events.COMMIT_OFFSETS, ({ payload }) => {
    if (String(payload.topics[0]?.partitions[0]?.offset) === offset) resolve();
  });
  await Promise.race([promise, consume(client, consumer)]).finally(() => consumer.disconnect());
}

async function committed(kafka: Kafka, groupId = "welcome"): Promise<string | undefined> {
  const admin = kafka.admin();
  await admin.connect();
  const [topic] = await admin.fetchOffsets({ groupId, topics: ["signups"] });
  await admin.disconnect();
  return topic?.partitions.find(({ partition }) => partition === PARTITION)?.offset;
}

// The tests run at the same time, because joining a group takes seconds.
suite("the consumer", { concurrency: true, timeout: 120_000 }, () => {
  test("starts nothing twice after a crash between the start and the commit", async (t) => {
    const holdfast = await serveWorkflows(t);
    const kafka = await brokerWith(t, [ADA, ADA]);
    const crashing = { ...newConsumer(kafka), commitOffsets: () => Promise.reject(new Error("crash")) };
    await assert.rejects(consumeUntil(holdfast, crashing, "1"), /crash/);
    assert.equal(await holdfast.run("signups:2:0").result(), "welcomed ada@example.com");
    assert.equal(await committed(kafka), NO_OFFSET);

    // The mock delays a second join by a session timeout. Another group has no offset either.
    await consumeUntil(holdfast, newConsumer(kafka, "restarted"), "2");
    assert.deepEqual(await runIds(holdfast), ["signups:2:0", "signups:2:1"]);
    assert.ok((await holdfast.runs()).every((run) => run.generation === 1));
    assert.equal(await committed(kafka, "restarted"), "2");
  });

  test("goes on if a message has started its run with another input", async (t) => {
    const holdfast = await serveWorkflows(t);
    await holdfast.start(welcome, "signups:2:0", { email: "older@example.com" });
    await consumeUntil(holdfast, newConsumer(await brokerWith(t, [ADA, ADA])), "2");
    assert.deepEqual(await runIds(holdfast), ["signups:2:0", "signups:2:1"]);
  });

  test("throws at a batch whose compression kafkajs cannot read", async (t) => {
    const { CompressionCodecs: codecs, CompressionTypes: types } = kafkajs;
    const kafka = await brokerWith(t, [ADA]);
    const missing = codecs[types.LZ4];
    codecs[types.LZ4] = () => ({ compress: ({ buffer }: { buffer: Buffer }) => buffer });
    const producer = kafka.producer();
    await producer.connect();
    await producer.send({ topic: "signups", compression: types.LZ4, messages: [{ value: ADA, partition: PARTITION }] });
    await producer.disconnect();
    codecs[types.LZ4] = missing;
    await assert.rejects(consumeUntil(await serveWorkflows(t), kafka.consumer({ groupId: "welcome" }), "2"), /LZ4/);
  });

  test("commits no offset while the cluster is unreachable", async (t) => {
    const client = await clientWithoutCluster(t);
    const kafka = await brokerWith(t, [ADA]);
    const consuming = consumeUntil(client, newConsumer(kafka), "1");
    await assert.rejects(consuming, ({ cause }) => cause.kind === "unavailable");
    assert.equal(await committed(kafka), NO_OFFSET);
  });

  test("keeps an unreadable message, and continues with its partition", async (t) => {
    const holdfast = await serveWorkflows(t);
    const texts = ["{", '{"email": 7}', '{"email": "\xff"}', '{"email": "\\ud800"}'];
    const unreadable = [...texts.map((text) => Buffer.from(text, "latin1")), null];
    const kafka = await brokerWith(t, [...unreadable, ADA]);
    await consumeUntil(holdfast, newConsumer(kafka), "6");
    assert.equal(await holdfast.run("signups:2:5").result(), "welcomed ada@example.com");
    for (const [offset, value] of unreadable.entries()) {
      const run = holdfast.run(`review-signups:2:${offset}`);
      await run.signal(handled, true);
      assert.equal(await run.result(), value?.toString("base64") ?? "");
    }
  });
});
