// oidc-provider as an organization's identity provider: one client for the gateway, and no dynamic
// registration. Its development pages accept any user name. Subjects are opaque, and equal those of
// oauthtest.Subject.
//
//   node identity.mjs ISSUER PORT REDIRECT-URI [PUBLIC-KEY]
//
// With a public key in PEM, the client has no secret.
import { createHash, createPublicKey } from "node:crypto";
import Provider from "oidc-provider";
import { Store } from "./store.mjs";

const [issuer, port, redirect, publicKey] = process.argv.slice(2);
const proof = publicKey
  ? { token_endpoint_auth_method: "private_key_jwt", jwks: { keys: [createPublicKey(publicKey).export({ format: "jwk" })] } }
  : { client_secret: "secret" };

new Provider(issuer, {
  adapter: Store,
  clients: [{ client_id: "web", ...proof, grant_types: ["authorization_code", "refresh_token"], redirect_uris: [redirect], subject_type: "pairwise" }],
  subjectTypes: ["public", "pairwise"],
  pairwiseIdentifier: (/** @type {unknown} */ _, /** @type {string} */ name) => createHash("sha256").update(name).digest("hex").slice(0, 24),
  claims: { openid: ["sub"], profile: ["groups", "preferred_username"] },
  findAccount: (/** @type {unknown} */ _, /** @type {string} */ sub) => ({ accountId: sub, claims: () => ({ sub, preferred_username: sub, groups: ["staff"] }) }),
  rotateRefreshToken: true,
  features: { revocation: { enabled: true } },
}).listen(Number(port), "127.0.0.1");
