// A client by the official SDK whose user signs in at an identity provider, and agrees to
// more scopes when a tool needs them. It prints one JSON object per step.
//
//   node stepup.mjs URL SDK GIVEN DENIED
//
// GIVEN is a tool whose scope the provider gives, DENIED one whose scope it never gives.
import assert from "node:assert/strict";
import { Client as Client1 } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport as Transport1 } from "@modelcontextprotocol/sdk/client/streamableHttp.js";
import { Client as Client2, StreamableHTTPClientTransport as Transport2 } from "@modelcontextprotocol/client";

const [url, sdk, given, denied] = process.argv.slice(2);

// The user, at a browser that the client opens.
const user = { logins: 0, tokens: undefined, verifier: "", code: "" };
const provider = {
  redirectUrl: "http://127.0.0.1:1/callback",
  clientMetadata: { client_name: "desktop", redirect_uris: ["http://127.0.0.1:1/callback"] },
  clientInformation: () => user.client ?? { client_id: `user-of-${sdk}` },
  saveClientInformation: (info) => { user.client = info; },
  tokens: () => user.tokens,
  saveTokens: (tokens) => { user.tokens = tokens; },
  saveDiscoveryState: (state) => { user.discovery = state; },
  discoveryState: () => user.discovery,
  saveCodeVerifier: (verifier) => { user.verifier = verifier; },
  codeVerifier: () => user.verifier,
  redirectToAuthorization: async (at) => {
    user.logins++;
    const back = new URL((await fetch(at, { redirect: "manual" })).headers.get("location"));
    user.code = back.searchParams.get("code");
  },
};

const [Client, Transport] = sdk === "1" ? [Client1, Transport1] : [Client2, Transport2];
const connect = async () => {
  const client = new Client({ name: "desktop", version: "1" }, sdk === "1" ? {} : { versionNegotiation: { mode: sdk } });
  const transport = new Transport(new URL(url), { authProvider: provider });
  try {
    await client.connect(transport);
    return { client, transport };
  } catch (e) {
    if (user.tokens || !user.code) throw e;
    await transport.finishAuth(user.code);
    return connect();
  }
};

async function step(kind, work) {
  try {
    await work();
    console.log(JSON.stringify({ kind, outcome: "ok" }));
  } catch (e) {
    console.log(JSON.stringify({ kind, outcome: "failed", why: String(e?.stack ?? e) }));
    process.exitCode = 1;
  }
}

let client, transport;
const call = (name) => client.callTool({ name, arguments: { message: "hello" } });

await step("sign in", async () => {
  ({ client, transport } = await connect());
  assert.equal(user.logins, 1);
});
await step("step up", async () => {
  const session = transport.sessionId;
  await assert.rejects(call(given)); // the client has sent its user to the provider
  assert.equal(user.logins, 2);
  await transport.finishAuth(user.code);
  assert.match((await call(given)).content[0].text, /hello/);
  assert.equal(transport.sessionId, session);
  assert.equal(user.logins, 2);
});
await step("no loop", async () => {
  await assert.rejects(call(denied));
  assert.equal(user.logins, 3);
  await transport.finishAuth(user.code);
  for (let n = 0; n < 3; n++) await assert.rejects(call(denied), /sign in again/);
  assert.equal(user.logins, 3);
  assert.match((await call(given)).content[0].text, /hello/);
});
await client.close();
