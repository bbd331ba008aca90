// Calls tools with an official client and its default timeouts: node calls.mjs SDK
//
// It reads and prints the same lines as test/sdks/programs/client.py. For SDK, see client.mjs. It declines
// an elicitation whose message contains "declined", and accepts all others.
import assert from "node:assert/strict";
import { createInterface } from "node:readline";
import { open } from "./client.mjs";

const confirm = ({ params }) => params.message.includes("declined") ? { action: "decline" } : { action: "accept", content: { allow: true } };

const sdk = process.argv[2];
let connection;

async function run(command) {
  if (command.url) {
    await connection?.client.close();
    connection = await open(sdk, command.url, command.token, confirm);
    await connection.client.listTools(); // the client validates results against the listed schemas
    assert.equal(!connection.session(), sdk === "auto" && !command.url.includes("/legacy/"), "wrong era");
    return { text: "connected" };
  }
  const { content, isError, structuredContent } = await connection.call(command.tool, command.arguments);
  return { text: content.map((c) => c.text).join(""), isError, structuredContent };
}

for await (const line of createInterface({ input: process.stdin })) {
  console.log(JSON.stringify(await run(JSON.parse(line)).catch((e) => ({ error: String(e) }))));
}
await connection?.client.close();
