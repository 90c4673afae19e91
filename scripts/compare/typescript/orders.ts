// The value of each step in the load `orders`, for both sides.

const LINES = 20;

export interface Order {
  id: string;
  customer: string;
  paid: boolean;
  lines: { sku: string; title: string; quantity: number; cents: number }[];
}

export function newOrder(number: number): Order {
  const lines = Array.from({ length: LINES }, (_, line) => ({
    sku: `sku-${line}`,
    title: `Article ${line} of the catalogue`,
    quantity: number + 1,
    cents: 100 + line,
  }));
  return { id: `order-${number}`, customer: "ada@example.com", paid: false, lines };
}

export function totalCents(order: Order): number {
  return order.lines.reduce((sum, line) => sum + line.quantity * line.cents, 0);
}
