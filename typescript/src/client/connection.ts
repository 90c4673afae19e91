// `Connection`: the host of a client, and how its calls wait.

import { fileURLToPath } from "node:url";
import { context, refuseInWorkflow, shared } from "../context.ts";
import { type Duration, ms } from "../duration.ts";
import { HostError } from "../errors.ts";
import { Pipe, type PipeOptions } from "../host/pipe.ts";
import type * as wire from "../host/wire.ts";
import { refuseUnknown } from "../options.ts";
import type { Client } from "./client.ts";
import { type Codec, checkCodec, serveCodec } from "./codec.ts";
import { ClientError } from "./errors.ts";
import { orAsReleased } from "./repeats.ts";
import { untilAborted, type Waiting, within } from "./waiting.ts";

/** The options of a {@link Client}. */
export interface ClientOptions {
  /**
   * The addresses of nodes, or a folder such as `"file:./shop-data"`, on which the client starts a node unless one runs
   * there. The default is `HOLDFAST_ENDPOINTS`, then the profile of the command line, and then `127.0.0.1:7100`, where
   * `holdfast dev` listens. In a step under test, a client without endpoints reaches the cluster of the test.
   * One string may have several addresses, separated by commas.
   */
  endpoints?: string | readonly string[] | undefined;
  /** The API key. The default is `HOLDFAST_KEY`, or the content of the file in `HOLDFAST_KEY_FILE`. */
  apiKey?: string | undefined;
  /** The path of the PEM file with the CA certificate of the cluster. Without `endpoints`, the default is `HOLDFAST_CA`. */
  caCertificate?: string | URL | undefined;
  /**
   * The path of the PEM file with a certificate and a key that identify this program. Without `endpoints`, the
   * default is `HOLDFAST_CERTIFICATE`.
   */
  clientCertificate?: string | URL | undefined;
  /** Encodes all payloads, for example to encrypt them. */
  codec?: Codec | undefined;
  /**
   * How long a call tries to reach a node. The default is up to 20 seconds. It does not apply to waiting for a result, a
   * reply, a stream or a view, or to a batch.
   */
  timeout?: Duration | undefined;
}

/** The key under which a client has its connection, also for another copy of this package. */
export const CONNECTION = Symbol.for("holdfast.connection");

/** The host of a connection. It does not refer to the connection, which could otherwise never be collected. */
interface Host {
  pipe: Pipe | undefined;
  opening: Promise<Pipe> | undefined;
}

/** The host of the test cluster that gets the calls of all clients, for as long as it is open. */
export const redirection = shared<{ pipe?: Pipe }>("redirection", () => ({}));

/** The stores of all clients, by their endpoints. Each new host gets them. */
const usedStores = shared("usedStores", () => new Map<string, wire.Store>());

/** A worker and its clients share the folder in the environment. The next test, in another directory, gets its own. */
const partners = shared<{ last?: { pipe: Pipe; store: wire.Store; isWorker: boolean } }>("partners", () => ({}));

const unreferenced = new FinalizationRegistry<Host>((host) => void host.pipe?.close());

export class Connection {
  readonly timeoutMs: number | undefined;
  readonly #settings: wire.Connect;
  readonly #codec: Codec | undefined;
  readonly #host: Host = { pipe: undefined, opening: undefined };
  #testPipe: Pipe | undefined;
  #ownsTestPipe = false;
  #store: wire.Store | undefined;
  #connecting: Promise<unknown> = Promise.resolve();

  /** Returns the connection to the cluster in this host. Closing it ends the cluster. */
  static ofTest(pipe: Pipe): Connection {
    const connection = new Connection();
    connection.#testPipe = pipe;
    connection.#ownsTestPipe = true;
    return connection;
  }

  constructor(options: ClientOptions = {}) {
    if (typeof options !== "object" || Array.isArray(options)) {
      throw new TypeError('a client takes an object, as in new Client({ endpoints: "127.0.0.1:7100" })');
    }
    const { endpoints, apiKey, caCertificate, clientCertificate, codec, timeout, ...rest } = options;
    refuseUnknown("a client", rest);
    if (codec !== undefined) checkCodec(codec);
    const addresses = endpoints === undefined ? [] : [endpoints].flat();
    this.#settings = {
      endpoints: addresses.length > 0 ? addresses : undefined,
      api_key: apiKey,
      ca_certificate: pathOf(caCertificate),
      client_certificate: pathOf(clientCertificate),
      has_codec: codec !== undefined,
    };
    this.#codec = codec;
    this.timeoutMs = ms(timeout);
    unreferenced.register(this, this.#host);
  }

  /** Equal for connections that name the same cluster in the same way. */
  get endpoints(): string {
    return this.#settings.endpoints?.join() ?? process.env.HOLDFAST_ENDPOINTS ?? "";
  }

  /** Whether a call that is made now goes to a test cluster. */
  get isTest(): boolean {
    return this.#pipeOfTest() !== undefined;
  }

  /** Returns a further connection to the same test cluster. Closing it does not end the cluster. */
  share(): Connection {
    const connection = new Connection();
    connection.#testPipe = this.#testPipe;
    return connection;
  }

  /** Makes a call to which the timeout of the client applies. */
  ask<T>(call: wire.ClientCall, signal?: AbortSignal): Promise<T> {
    const tooLate = () => {
      const why = `no node has answered within ${this.timeoutMs} ms; the call may or may not have taken effect`;
      return new ClientError("unavailable", "", why);
    };
    return this.wait(call, { timeoutMs: this.timeoutMs, signal, tooLate });
  }

  /** Makes a call that may take long. */
  async wait<T>(call: wire.ClientCall, waiting: Waiting): Promise<T> {
    refuseInWorkflow("a client");
    const attempt = context.attempts.getStore();
    // A callback may outlive its step. The run does not wait for it, so it may send requests to the run.
    const client: wire.GuestCallClient = {
      call,
      fence: attempt?.fence.toString(),
      run: attempt?.hasEnded ? undefined : attempt?.runId,
    };
    if (this.#testPipe?.isOpen === false) throw new HostError("this test cluster has ended");
    try {
      return await within(waiting, async (signal) => {
        const pipe = this.#openPipe() ?? (await untilAborted(this.#connect(), signal));
        return await orAsReleased(client, (client) => pipe.call<T>({ client }, signal));
      });
    } catch (error) {
      // The error was created where the pipe is read. From here, its stack leads to the code that awaits the call.
      if (error instanceof Error && error !== waiting.signal?.reason) Error.captureStackTrace(error);
      throw error;
    }
  }

  /** Starts a connected host that only the caller uses. */
  async startHost(options: Omit<PipeOptions, "hasCodec" | "isTest">): Promise<Pipe> {
    if (this.#testPipe || redirection.pipe?.isOpen) {
      throw new HostError("a worker cannot use a test cluster; call serve of the cluster instead");
    }
    const pipe = await Pipe.open({ ...options, hasCodec: this.#codec !== undefined, isTest: false });
    if (this.#codec) serveCodec(pipe, this.#codec);
    try {
      // Hosts connect one after the other, so that the first one chooses the store for all of them.
      const connected = this.#connecting.then(() => this.#connectHost(pipe));
      this.#connecting = connected.catch(() => {});
      await connected;
    } catch (error) {
      await pipe.close();
      throw error;
    }
    return pipe;
  }

  async close(): Promise<void> {
    // The call that has started the host gets the error.
    await this.#host.opening?.catch(() => {});
    this.#store = undefined;
    await (this.#ownsTestPipe ? this.#testPipe : this.#host.pipe)?.close();
  }

  async #connectHost(pipe: Pipe): Promise<void> {
    const { last } = partners;
    const isFromEnvironment = !this.#settings.endpoints;
    const isWorker = pipe.options.hasThread;
    const partner = isFromEnvironment && last?.pipe.isOpen && (isWorker || last.isWorker) ? last : undefined;
    const stores: wire.Connect = {
      store: this.#store,
      partner_store: partner?.store,
      used_stores: [...usedStores.values()],
    };
    const store = await pipe.call<wire.Store | null>({ connect: { ...this.#settings, ...stores } });
    if (!store) return;
    this.#store = store;
    usedStores.set(store.endpoint, store);
    if (isFromEnvironment && (isWorker || !partner)) partners.last = { pipe, store, isWorker };
  }

  #pipeOfTest(): Pipe | undefined {
    if (this.#testPipe) return this.#testPipe;
    if (redirection.pipe?.isOpen) return redirection.pipe;
    // In a step under test, a client that names no cluster must not reach that of the environment.
    const pipe = context.attempts.getStore()?.pipe;
    return pipe?.options.isTest && !this.#settings.endpoints ? pipe : undefined;
  }

  #openPipe(): Pipe | undefined {
    return this.#pipeOfTest() ?? (this.#host.pipe?.isOpen ? this.#host.pipe : undefined);
  }

  #connect(): Promise<Pipe> {
    this.#host.opening ??= this.#replaceHost();
    return this.#host.opening;
  }

  async #replaceHost(): Promise<Pipe> {
    try {
      this.#host.pipe = await this.startHost({ hasThread: false });
      return this.#host.pipe;
    } finally {
      this.#host.opening = undefined;
    }
  }
}

function pathOf(file: string | URL | undefined): string | undefined {
  return file instanceof URL ? fileURLToPath(file) : file;
}

/** Returns the connection of a client, or else the one that the environment describes. */
export function connectionOf(client: Client | undefined): Connection {
  if (client === undefined) return new Connection();
  const connection = (client as unknown as { [CONNECTION]?: Connection } | null)?.[CONNECTION];
  if (connection) return connection;
  throw new TypeError("the option client needs what new Client(…) has returned");
}
