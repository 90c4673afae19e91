// The worker of `jepsen bank` in TypeScript. It does the same as jepsen/src/bank/worker.rs.

import { type Attempt, type Cx, entity, Fail, type HandlerCx, serve, step, undo, workflow } from "holdfast";

// Two accounts that call each other wait this long for each cent, so timeouts hit requests at all stages.
const TIMEOUT_MS_PER_CENT = 5;
const SEND_DELAY_MS = 100;
const RENEW_AFTER_MS = 500;
const DEFECT = process.env.JEPSEN_DEFECT ?? "";

function has(version: number, defect: string): boolean {
  return DEFECT === `${defect}@${version}`;
}

function passBug(version: number, place: "before" | "between" | "after"): void {
  if (has(version, `bug-${place}`)) throw new TypeError("this version has a bug");
}

interface Payment {
  id: string;
  account: string;
  payee: string;
  cents: number;
  declined: boolean;
}

interface Wire {
  payment: string;
  part: number;
  cents: number;
}

async function post(attempt: Attempt, path: string, body: unknown): Promise<void> {
  const response = await fetch(`http://${process.env.JEPSEN_BANK}${path}`, {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify(body),
    signal: attempt.signal,
  });
  const answer = await response.text();
  if (!response.ok) throw new Error(`the bank answers ${response.status} ${answer}`);
}

const lookUp = step("look_up", (payment: string, attempt) => post(attempt, "/look-ups", payment));

const sendWire = step("send_wire", async (wire: Wire, attempt) => {
  await post(attempt, "/orders", { wire, key: attempt.idempotencyKey });
});

const recall = undo("recall", sendWire, async ({ input, key }, attempt) => {
  await post(attempt, "/orders", { wire: input, key: attempt.idempotencyKey, recalls: key });
});

const confirm = step("confirm", (payment: Payment) => {
  if (payment.declined) throw new Fail("DECLINED", "the payment is declined");
});

/** The versions differ in the name of the field with the balance. */
type Account<Field extends string> = Record<Field, number> & { bookings: { payment: string; cents: number }[] };

function handlersWith<Field extends string>(version: number, rules: { field: Field; limit: number; fee: number }) {
  function book(state: Account<Field>, payment: Payment, cents: number): void {
    const balances: Record<Field, number> = state;
    balances[rules.field] += cents;
    state.bookings.push({ payment: payment.id, cents });
  }

  // The state changes before the checks, so a refusal has to discard it.
  function charge(state: Account<Field>, payment: Payment, fee = 0): void {
    book(state, payment, -payment.cents - fee);
    if (payment.cents > rules.limit) throw new Fail("OVER_LIMIT", "the payment is too large");
    if (state[rules.field] < 0) throw new Fail("NO_FUNDS", "the balance is too low");
  }

  function reply(state: Account<Field>): number {
    passBug(version, "after");
    if (has(version, "state-type")) Object.assign(state, { bookings: "none" });
    return has(version, "reply-type") ? Number.NaN : 0;
  }

  // Without a schema, a renamed field is `undefined`.
  const centsOf = (payment: Payment): number =>
    Reflect.get(payment, has(version, "renamed-input") ? "amount" : "cents");

  return {
    credit(_cx: HandlerCx, state: Account<Field>, payment: Payment): number {
      passBug(version, "before");
      book(state, payment, centsOf(payment));
      return reply(state);
    },

    // The cents of a standing order count its renewals.
    renew(cx: HandlerCx, state: Account<Field>, order: Payment): number {
      passBug(version, "before");
      state.bookings.push({ payment: `standing-${centsOf(order)}`, cents: 0 });
      cx.send(cx.runId, renew, { ...order, cents: centsOf(order) + 1 }, { delay: RENEW_AFTER_MS });
      return reply(state);
    },

    async remit(cx: HandlerCx, state: Account<Field>, payment: Payment): Promise<number> {
      passBug(version, "before");
      charge(state, payment);
      await cx.step(lookUp, payment.id);
      passBug(version, "between");
      await cx.step(sendWire, { payment: payment.id, part: 0, cents: payment.cents });
      return reply(state);
    },

    debit(_cx: HandlerCx, state: Account<Field>, payment: Payment): number {
      charge(state, payment);
      return 0;
    },

    revoke(_cx: HandlerCx, state: Account<Field>, payment: Payment): number {
      book(state, payment, -payment.cents);
      return 0;
    },

    async pay(cx: HandlerCx, state: Account<Field>, payment: Payment): Promise<number> {
      if (rules.fee > 0) await cx.step(lookUp, payment.id);
      charge(state, payment, rules.fee);
      await cx.step(sendWire, { payment: payment.id, part: 0, cents: payment.cents }, { undo: recall });
      await cx.step(confirm, payment);
      return rules.fee;
    },

    async call(cx: HandlerCx, state: Account<Field>, payment: Payment): Promise<number> {
      charge(state, payment);
      await cx.request(payment.payee, credit, payment, { timeout: payment.cents * TIMEOUT_MS_PER_CENT, undo: revoke });
      await cx.step(confirm, payment);
      return 0;
    },

    async send(cx: HandlerCx, state: Account<Field>, payment: Payment): Promise<number> {
      charge(state, payment);
      cx.send(payment.payee, credit, payment, payment.cents % 4 === 0 ? { delay: SEND_DELAY_MS } : {});
      await cx.step(confirm, payment);
      return 0;
    },

    statement(_cx: HandlerCx, state: Account<Field>): Account<"cents"> {
      return { cents: state[rules.field], bookings: state.bookings };
    },
  };
}

const oldState = (): Account<"cents"> => ({ cents: 0, bookings: [] });
const oldHandlers = (version: number) => handlersWith(version, { field: "cents", limit: 300, fee: 0 });
const { credit, debit, revoke, renew } = entity("account", { state: oldState, handlers: oldHandlers(1) }).handlers;

function deployedHandlers(version: number) {
  const { credit, renew, ...others } = oldHandlers(version);
  const [creditName, renewName] = has(version, "renamed-handler") ? ["payIn", "extend"] : ["credit", "renew"];
  return { ...others, [creditName]: credit, [renewName]: renew };
}

const account = entity("account", { state: oldState, handlers: deployedHandlers(1) });

const rolledBackAccount = entity("account", {
  version: 2,
  state: oldState,
  migrate: ({ balance, ...others }) => ({ cents: balance, ...others }),
  handlers: deployedHandlers(2),
});

const newHandlers = handlersWith(3, { field: "balance", limit: 350, fee: 1 });
const newAccount = entity("account", {
  version: 3,
  state: (): Account<"balance"> => ({ balance: 0, bookings: [] }),
  migrate: ({ cents, ...others }) => ({ balance: cents, ...others }),
  handlers: { ...newHandlers, express: newHandlers.pay },
});

async function transfer(version: number, cx: Cx, payment: Payment): Promise<number> {
  passBug(version, "before");
  await cx.request(payment.account, debit, payment, { undo: credit });
  passBug(version, "between");
  await cx.request(payment.payee, credit, payment, { undo: revoke });
  await cx.step(confirm, payment);
  passBug(version, "after");
  return 0;
}

async function payout(cx: Cx, payment: Payment): Promise<number> {
  const payHalf = async (part: number) => {
    await cx.step(lookUp, payment.id);
    await cx.step(sendWire, { payment: payment.id, part, cents: payment.cents / 2 }, { undo: recall, keyName: part });
  };
  await cx.request(payment.account, debit, payment, { undo: credit, keyName: payment.id });
  await Promise.all([payHalf(0), payHalf(1)]);
  await cx.step(confirm, payment);
  return 0;
}

const workflows = [1, 2, 3].flatMap((version) => [
  workflow("transfer", { version }, (cx, payment: Payment) => transfer(version, cx, payment)),
  workflow("payout", { version }, payout),
]);

if (DEFECT.startsWith("no-start")) throw new Error("this worker is broken on purpose");

await serve({
  queue: "bank",
  workflows: [account, rolledBackAccount, newAccount, ...workflows],
  steps: [lookUp, sendWire, recall, confirm],
});
