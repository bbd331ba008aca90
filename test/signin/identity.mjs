// oidc-provider as an organization's identity provider: one client for the gateway, and no dynamic
// registration. Its development pages accept any user name.
//
//   node identity.mjs ISSUER PORT REDIRECT-URI
import Provider from "oidc-provider";
import { Store } from "./store.mjs";

const [issuer, port, redirect] = process.argv.slice(2);

new Provider(issuer, {
  adapter: Store,
  clients: [{ client_id: "web", client_secret: "secret", grant_types: ["authorization_code", "refresh_token"], redirect_uris: [redirect] }],
  claims: { openid: ["sub"], profile: ["groups"] },
  findAccount: (/** @type {unknown} */ _, /** @type {string} */ sub) => ({ accountId: sub, claims: () => ({ sub, groups: ["staff"] }) }),
  rotateRefreshToken: true,
  features: { revocation: { enabled: true } },
}).listen(Number(port), "127.0.0.1");
