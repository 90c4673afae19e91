// A worker with all versions of `order.ts`.

import { serve } from "holdfast";
import { secondBuild } from "./order.ts";

await serve(secondBuild);
