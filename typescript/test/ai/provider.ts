// The real libraries of three providers, and the mock in tests/sdk-cases/provider that they talk to.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { createAnthropic } from "@ai-sdk/anthropic";
import { createGoogleGenerativeAI } from "@ai-sdk/google";
import { createOpenAI } from "@ai-sdk/openai";
import type { Owner } from "../support/cluster.ts";

const apiKey = "not-a-key";

export const MODELS = {
  chat: (baseURL: string) => createOpenAI({ baseURL, apiKey }).chat("gpt-4o"),
  responses: (baseURL: string) => createOpenAI({ baseURL, apiKey }).responses("gpt-5"),
  anthropic: (baseURL: string) => createAnthropic({ baseURL, apiKey })("claude-sonnet-4-5"),
  google: (baseURL: string) => createGoogleGenerativeAI({ baseURL, apiKey })("gemini-2.5-flash"),
};

export type Format = keyof typeof MODELS;

export interface Request {
  headers: Record<string, string>;
  body: Record<string, unknown>;
  turn: number;
  events: number;
  state: "open" | "finished" | "failed" | "abandoned";
}

export interface Conversation {
  url: string;
  requests(atLeast?: number): Promise<Request[]>;
}

/** Starts the mock, and returns a function that creates a conversation. The README of the mock has the arguments. */
export async function startProvider(owner: Owner) {
  const cwd = new URL("../../../tests/sdk-cases", import.meta.url);
  const server = spawn("python3", ["-B", "-m", "provider"], { cwd, stdio: ["pipe", "pipe", "inherit"] });
  const ended = once(server, "exit");
  owner.after(() => {
    server.stdin.end();
    return ended;
  });
  const [address] = await once(createInterface(server.stdout), "line");
  return async (replies: object[], faults: Record<string, object> = {}): Promise<Conversation> => {
    const created = await fetch(`${address}/conversations`, {
      method: "POST",
      body: JSON.stringify({ replies, faults }),
    });
    const { url } = (await created.json()) as { url: string };
    const requests = async (atLeast = 0) =>
      (await (await fetch(`${url}/requests?at_least=${atLeast}`)).json()) as Request[];
    return { url, requests };
  };
}
