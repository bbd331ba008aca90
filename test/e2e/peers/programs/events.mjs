// The official client subscribes to the events of events-server.mjs at each URL, by polling and by push. A
// guardrail must redact card numbers. The script ends with an error if a step fails.
//
//   node events.mjs TOKEN URL...
import assert from "node:assert/strict";
import { Client, StreamableHTTPClientTransport } from "@modelcontextprotocol/client";
import { EventsClientExtension } from "@modelcontextprotocol/client/ext/events";

const [token, ...urls] = process.argv.slice(2);
const name = "ticket.created";
setTimeout(() => assert.fail("an event did not arrive"), 60_000).unref();

for (const url of urls) {
  const events = new EventsClientExtension({ pollIntervalFloorMs: 100 });
  const client = new Client({ name: "subscriber", version: "1" }, { extensions: [events], versionNegotiation: { mode: "auto" } });
  client.onerror = (error) => console.error(url, error.message);
  await client.connect(new StreamableHTTPClientTransport(new URL(url), { requestInit: { headers: { Authorization: `Bearer ${token}` } } }));
  assert.deepEqual((await events.list()).events.map((type) => type.delivery.toSorted()), [["poll", "push"]]);

  const subscriptions = [];
  for (const delivery of ["poll", "push"]) {
    for (const team of ["red", "blue"]) subscriptions.push({ team, subscription: await events.subscribe({ name, arguments: { team }, delivery }) });
  }
  for (const team of ["red", "blue"]) await client.callTool({ name: "emit", arguments: { team, text: "card 4111 1111 1111 1111" } });
  for (const { team, subscription } of subscriptions) {
    const { value } = await subscription[Symbol.asyncIterator]().next();
    assert.deepEqual(value.data, { team, text: "card [redacted:card]" }, `${subscription.deliveryMode} at ${url}`);
    await subscription.cancel();
  }
  await client.close();
}
console.log("done");
