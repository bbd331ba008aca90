// oidc-provider as the provider of an MCP server, with rotating refresh tokens. Its development
// pages accept any user name.
//
//   node provider.mjs ISSUER PORT SECONDS
//
// SECONDS is the lifetime of an access token.
import Provider from "oidc-provider";
import { Store } from "./store.mjs";

const [issuer, port, seconds] = process.argv.slice(2);

new Provider(issuer, {
  adapter: Store,
  clients: [{ client_id: "server", client_secret: "server", grant_types: [], response_types: [], redirect_uris: [] }],
  scopes: ["openid", "offline_access", "read"],
  rotateRefreshToken: true,
  clockTolerance: 0,
  ttl: { AccessToken: Number(seconds) },
  features: {
    registration: { enabled: true },
    revocation: { enabled: true },
    introspection: { enabled: true, allowedPolicy: () => true },
    resourceIndicators: { enabled: true, getResourceServerInfo: () => ({ scope: "read", accessTokenFormat: "opaque" }) },
  },
}).listen(Number(port), "127.0.0.1");
