// Serves MCP on standard input and output.

import { serveStdio } from "@modelcontextprotocol/server/stdio";
import { Client } from "holdfast";
import { createServer } from "./server.ts";

const client = new Client();
serveStdio(() => createServer(client));
