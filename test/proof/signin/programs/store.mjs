// Storage for oidc-provider.

/**
 * The default store is a small LRU cache, which would drop grants under load.
 * @type {Map<string, Record<string, any>>}
 */
const records = new Map();

export class Store {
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
