// The identity provider of `capture`. It takes the redirect URI and a file for the client secret, and prints its issuer.

import { writeFileSync } from "node:fs";
import { CLIENT, TestProvider } from "../../console/browser/provider.ts";

const provider = new TestProvider({ mia: ["finance", "staff"], tom: ["staff"], eve: ["staff"] });
await provider.start(String(process.argv[2]));
writeFileSync(String(process.argv[3]), CLIENT.secret);
console.log(provider.issuer);
