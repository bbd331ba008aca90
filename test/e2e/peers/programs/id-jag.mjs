// A client by the official SDK that redeems ID-JAGs. It calls a tool for each line of standard input, and
// prints the result.
//
//   node id-jag.mjs URL PROVIDER-TOKEN-URL CLIENT-ID CLIENT-SECRET ID-TOKEN
import { createInterface } from "node:readline";
import { Client, CrossAppAccessProvider, StreamableHTTPClientTransport, requestJwtAuthorizationGrant } from "@modelcontextprotocol/client";

const [url, tokenEndpoint, clientId, clientSecret, idToken] = process.argv.slice(2);

/** @type {(context: {authorizationServerUrl: string, resourceUrl: string, scope?: string}) => Promise<string>} */
const assertion = async ({ authorizationServerUrl: audience, resourceUrl: resource, scope }) =>
  (await requestJwtAuthorizationGrant({ tokenEndpoint, audience, resource, scope, idToken, clientId, clientSecret })).jwtAuthGrant;

const authProvider = new CrossAppAccessProvider({ clientId, clientSecret, assertion, expectedIssuer: new URL(url).origin });
const client = new Client({ name: "agent", version: "1" });
await client.connect(new StreamableHTTPClientTransport(new URL(url), { authProvider }));
for await (const name of createInterface({ input: process.stdin })) {
  const text = await client.callTool({ name, arguments: {} }).then((result) => result.content[0].text, String);
  console.log(text.replaceAll("\n", " "));
}
process.exit(0);
