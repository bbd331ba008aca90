// oidc-provider as the provider of an MCP server, with rotating refresh tokens. Its development
// pages accept any user name.
//
//   node provider.mjs ISSUER PORT SECONDS
//
// SECONDS is the lifetime of an access token.
import Provider from "oidc-provider";

const [issuer, port, seconds] = process.argv.slice(2);

/**
 * The default store is a small LRU cache, which would drop grants under load.
 * @type {Map<string, Record<string, any>>}
 */
const records = new Map();

class Store {
  /** @param {string} kind */
  constructor(kind) { this.prefix = `${kind}:`; }
  /** @param {string} id @param {Record<string, any>} payload */
  async upsert(id, payload) { records.set(this.prefix + id, payload); }
  /** @param {string} id */
  async find(id) { return records.get(this.prefix + id); }
  /** @param {string} uid */
  async findByUid(uid) { return [...records].find(([key, r]) => key.startsWith(this.prefix) && r.uid === uid)?.[1]; }
  /** @param {string} id */
  async consume(id) { Object.assign(records.get(this.prefix + id) ?? {}, { consumed: Math.floor(Date.now() / 1000) }); }
  /** @param {string} id */
  async destroy(id) { records.delete(this.prefix + id); }
  /** @param {string} grant */
  async revokeByGrantId(grant) { for (const [key, r] of records) if (r.grantId === grant) records.delete(key); }
}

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
