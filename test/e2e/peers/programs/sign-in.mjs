// A client by the official SDK that knows only the URL. It prints the authorization request, reads the
// redirect from standard input, calls a tool, and calls it again after its token was refreshed.
//
//   node sign-in.mjs URL MAJOR-VERSION
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import { Client as Client1 } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport as Transport1 } from "@modelcontextprotocol/sdk/client/streamableHttp.js";
import { Client as Client2, StreamableHTTPClientTransport as Transport2 } from "@modelcontextprotocol/client";

const [url, sdk] = process.argv.slice(2);
const [Client, Transport] = sdk === "1" ? [Client1, Transport1] : [Client2, Transport2];

/** @type {Record<string, any>} */
const saved = {};
const redirectUrl = "http://127.0.0.1:1/callback";
const authProvider = {
  redirectUrl,
  clientMetadata: { client_name: `TypeScript SDK ${sdk}`, redirect_uris: [redirectUrl] },
  clientInformation: () => saved.client,
  saveClientInformation: (/** @type {object} */ client) => { saved.client = client; },
  tokens: () => saved.tokens,
  saveTokens: (/** @type {object} */ tokens) => { saved.tokens = tokens; },
  discoveryState: () => saved.discovery,
  saveDiscoveryState: (/** @type {object} */ state) => { saved.discovery = state; },
  codeVerifier: () => saved.verifier,
  saveCodeVerifier: (/** @type {string} */ verifier) => { saved.verifier = verifier; },
  redirectToAuthorization: (/** @type {URL} */ request) => console.log(request.href),
};

const first = new Transport(new URL(url), { authProvider });
await new Client({ name: "editor", version: "1" }).connect(first).catch((/** @type {Error} */ e) => { if (!saved.verifier) throw e; });
for await (const line of createInterface({ input: process.stdin })) {
  const response = new URL(line).searchParams;
  await first.finishAuth(sdk === "1" ? response.get("code") : response);
  break;
}

const client = new Client({ name: "editor", version: "1" });
await client.connect(new Transport(new URL(url), { authProvider }));
const call = async () => (await client.callTool({ name: "wiki__whoami", arguments: {} })).content[0].text;
for (const { refresh_token } = saved.tokens; saved.tokens.refresh_token === refresh_token; await setTimeout(250)) await call();
console.log("called again:", await call());
process.exit(0);
