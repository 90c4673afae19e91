// Executes the agent. Its steps are closures, so the worker needs only the workflow.

import { serve } from "holdfast";
import { support } from "./agent.ts";

await serve({ queue: "support", workflows: [support] });
