// The examples of docs/workflows/parallel.md: joins, races, branches, maps and child runs.

import { type Cx, Fail, NotYet, step, workflow } from "holdfast";

export const render = step("render", (page: string) => `<h1>${page}</h1>`);
export const upload = step("upload", (html: string) => `${html.length} bytes`);

export const publish = workflow("publish", async (cx, pages: string[]) => {
  async function publishPage(page: string) {
    const html = await cx.step(render, page);
    return await cx.step(upload, html, { keyName: page });
  }

  return await Promise.all(pages.map(publishPage));
});

export const mail = step("mail", (reader: string) => {
  if (!reader.includes("@")) throw new Fail("BAD_ADDRESS", `${reader} is no address`);
});

export const newsletter = workflow("newsletter", async (cx, readers: string[]) => {
  const sent = await Promise.allSettled(readers.map((reader) => cx.step(mail, reader)));
  return readers.filter((_, position) => sent[position]?.status === "rejected");
});

export const askPrice = step("ask-price", (agency: string) => {
  if (agency === "slow") throw new NotYet("1h");
  return 420;
});

export const price = workflow("price", async (cx, agencies: string[]) => {
  const answers = agencies.map((agency) => cx.step(askPrice, agency));
  return await cx.race(...answers, async (cx) => {
    await cx.sleep("1m");
    return null;
  });
});

export const update = workflow("update", async (cx, host: string) => {
  await cx.sleep("1m");
  if (host.startsWith("down")) throw new Fail("HOST_DOWN", `${host} does not answer`);
  return host;
});

export const rollOut = workflow("roll-out", async (cx, hosts: string[]) => {
  const updates = hosts.map((host) => (cx: Cx) => cx.child(update, host));
  return await cx.branches(updates, { maxInFlight: 2, tolerate: 1 });
});

export const resize = step("resize", (photo: string) => {
  if (!photo.endsWith(".jpg")) throw new Fail("BROKEN", `${photo} is no photo`);
  return 1000;
});

export const gallery = workflow("gallery", async (cx, photos: string[]) => {
  // With `mapSettled` instead of `map`, a broken photo does not stop the others.
  const resized = await cx.mapSettled(resize, photos, {
    maxInFlight: 200,
    retry: { maxAttempts: 3, onGiveUp: "fail" },
  });
  return {
    size: resized.reduce((sum, outcome) => sum + (outcome.status === "fulfilled" ? outcome.value : 0), 0),
    broken: photos.filter((_, position) => resized[position]?.status === "rejected"),
  };
});

export const handOver = step("hand-over", (address: string) => `parcel to ${address}`);

export const survey = workflow("survey", async (cx, parcels: number) => {
  await cx.sleep("7d");
  return `asked about ${parcels} parcels`;
});

export const shipment = workflow("shipment", async (cx, address: string) => {
  if (!address) throw new Fail("NO_ADDRESS", "the parcel has no address");
  return await cx.step(handOver, address);
});

export const order = workflow("order", async (cx, addresses: string[]) => {
  const parcels = await Promise.all(addresses.map((address) => cx.child(shipment, address)));
  await cx.detach(survey, addresses.length); // it continues when the order has ended
  return parcels;
});
