// The MCP server of a shop.

import { McpServer } from "@modelcontextprotocol/server";
import type { Client, Duration } from "holdfast";
import { WorkflowTools } from "./tools.ts";
import { Order, refund, track } from "./workflows.ts";

export function createServer(client: Client, wait?: Duration): McpServer {
  const server = new McpServer({ name: "shop", version: "1.0.0" });
  const tools = new WorkflowTools(server, client, { prefix: "mcp/", wait });
  tools.add(track, "Says when an order arrives.", Order);
  tools.add(refund, "Pays an order back, after a person has approved.", Order);
  return server;
}
