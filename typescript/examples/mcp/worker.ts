// Executes the workflows. It is a process of its own, so runs continue when the client of MCP ends the server.

import { serve } from "holdfast";
import * as code from "./workflows.ts";

await serve({ queue: "shop", workflows: code, steps: code });
