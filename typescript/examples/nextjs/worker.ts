// Executes the reports, in a process of its own.

import { serve } from "holdfast";
import { report, writeChapter } from "./lib/report.ts";

await serve({ queue: "reports", workflows: [report], steps: [writeChapter] });
