// The code of docs/workflows/requests.md: a shopping cart as a loop, and its callers.

import {
  type Client,
  RequestNotReceived,
  RequestPending,
  RequestRefused,
  request,
  step,
  view,
  WaitTimedOut,
  workflow,
} from "holdfast";

export interface Item {
  name: string;
  cents: number;
}

export interface Receipt {
  cents: number;
}

export const add = request<Item, number>("add");
export const checkout = request<void, Receipt>("checkout");
export const contents = view<Item[]>("items");

export const charge = step("charge", (items: Item[]): Receipt => {
  return { cents: items.reduce((sum, item) => sum + item.cents, 0) };
});

export const cart = workflow("cart", async (cx): Promise<Receipt | null> => {
  const items = cx.folded<Item[]>() ?? [];
  try {
    for (let count = 0; count < 100; count++) {
      const received = await cx.receive([add, checkout], { timeout: "30d" }); // the oldest of both kinds
      if (received.is(add)) {
        items.push(received.input);
        cx.publish(contents, items); // readers use the view, and send no request
        received.reply(items.length);
      } else if (items.length === 0) {
        received.refuse("EMPTY", "the cart is empty");
      } else {
        return received.reply(await cx.step(charge, items, { keyName: received.id }));
      }
    }
  } catch (error) {
    if (error instanceof WaitTimedOut) return null;
    throw error;
  }
  return await cx.fold(items);
});

export async function checkOut(client: Client, user: string, orderId: string): Promise<string> {
  try {
    const receipt = await client.run(`cart-${user}`).request(checkout, undefined, { id: orderId, timeout: "10s" });
    return `You have paid ${receipt.cents} cents.`;
  } catch (error) {
    if (error instanceof RequestRefused) return `Sorry, ${error.message}.`;
    if (error instanceof RequestNotReceived) return "This cart is closed.";
    if (error instanceof RequestPending) return "We are still working on your order.";
    throw error;
  }
}

export async function addToCart(client: Client, user: string, item: Item, clickId: string): Promise<number> {
  const entity = client.entity(cart, `cart-${user}`, undefined, { ifEnded: "reject" }); // the first request starts it
  return await entity.request(add, item, { id: clickId, timeout: "10s" });
}

export async function addOrGiveUp(client: Client, user: string, item: Item, clickId: string): Promise<number | null> {
  const sent = await client.run(`cart-${user}`).sendRequest(add, item, { id: clickId });
  try {
    return await sent.result({ timeout: "2s" });
  } catch (error) {
    if (!(error instanceof RequestPending)) throw error;
    if (await sent.withdraw()) return null; // the item is not in the cart, and never will be
    return await sent.result(); // the workflow has received the request in the meantime
  }
}

export const birthday = workflow("birthday", async (cx, user: string) => {
  return await cx.request(`cart-${user}`, add, { name: "gift", cents: 0 }, { start: cart, timeout: "30s" });
});
