// The official SDK behind one face, which hides what its two versions and the two eras
// do differently. `sdk` is "1" for version 1, and for version 2 "legacy" or "auto": the
// newest revision that the server names in server/discover.
import { Client as Client1 } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport as Transport1 } from "@modelcontextprotocol/sdk/client/streamableHttp.js";
import { ElicitRequestSchema, ResourceUpdatedNotificationSchema } from "@modelcontextprotocol/sdk/types.js";
import { Client as Client2, StreamableHTTPClientTransport as Transport2 } from "@modelcontextprotocol/client";

// unwrapped throws the gateway's failure of a call, so that a test can tell it from an error of the tool.
function unwrapped(result) {
  const failure = result._meta?.["io.github.mcpraft/error"];
  if (failure) throw Object.assign(new Error(failure.message), failure);
  return result;
}

// open connects. `answer` is the content that accepts every elicitation, or a function that returns
// the result of an elicitation. `updated` receives the URI of each resource that changes.
export async function open(sdk, url, token, answer, updated = () => {}) {
  const first = sdk === "1";
  const info = { name: `typescript-${sdk}`, version: "1" };
  const capabilities = { elicitation: { form: {} } };
  const client = first ? new Client1(info, { capabilities })
    : new Client2(info, { capabilities, versionNegotiation: { mode: sdk } });
  client.setRequestHandler(first ? ElicitRequestSchema : "elicitation/create",
    typeof answer === "function" ? answer : () => ({ action: "accept", content: answer }));
  client.setNotificationHandler(first ? ResourceUpdatedNotificationSchema : "notifications/resources/updated", (n) => updated(n.params.uri));
  const transport = new (first ? Transport1 : Transport2)(new URL(url), {
    requestInit: { headers: { Authorization: `Bearer ${token}` } },
    reconnectionOptions: { initialReconnectionDelay: 200, maxReconnectionDelay: 1000, reconnectionDelayGrowFactor: 1.5, maxRetries: 10 },
  });
  await client.connect(transport);
  return {
    client,
    session: () => transport.sessionId,
    call: (name, args, options) => (first ? client.callTool({ name, arguments: args }, undefined, options) : client.callTool({ name, arguments: args }, options)).then(unwrapped),
    end: () => transport.terminateSession(),
  };
}
