// The examples of docs/workflows/values.md.

import { step, workflow } from "holdfast";
import { z } from "zod";

interface Order {
  customer: string;
  cents: number;
}

export const charge = step("charge", (order: Order) => `${order.customer} has paid ${order.cents}`);

const Delivery = z.object({ parcel: z.bigint(), due: z.date() });

export const postpone = step("postpone", { input: Delivery, output: Delivery }, (delivery) => ({
  ...delivery,
  due: new Date(delivery.due.getTime() + 86_400_000),
}));

export const greet = step("greet", (name: string | undefined = "there") => `Hello, ${name}!`);

export const deliver = workflow("deliver", { input: Delivery }, async (cx, delivery) => {
  const { parcel, due } = await cx.step(postpone, delivery);
  return [
    await cx.step(greet),
    await cx.step(charge, { customer: "Ada", cents: 500 }),
    `${parcel} on ${due.toISOString()}`,
  ];
});
