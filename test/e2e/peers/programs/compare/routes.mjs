// The two ways in which users reach a server. Both use the client of the official SDK.
import { execFile } from "node:child_process";
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport } from "@modelcontextprotocol/sdk/client/streamableHttp.js";
import { apiKey, settings } from "./peer.mjs";

/** @typedef {import("./peer.mjs").Peer} Peer */

/**
 * Returns the headers that a user configures for a server.
 * @param {Peer} peer
 * @returns {Record<string, string>}
 */
const headersFor = (peer) => ({ ...(peer.scenario.auth === "key" && apiKey), ...(peer.traits.settingsHeader && settings) });

/** A route holds each user's session, and opens another after a failure. */
class Route {
  /** @type {Map<string, Client>} */
  clients = new Map();
  /** @type {string[]} every error and page that the users have seen */
  seen = [];

  /** @param {Peer} peer */
  constructor(peer) { this.peer = peer; }

  /** @type {(user: string) => StreamableHTTPClientTransport} */
  transport(user) { throw new Error(`no transport for ${user}`); }

  /**
   * Calls a tool, and returns its text, or undefined if the call fails.
   * @param {string} user
   * @param {string} name
   */
  async call(user, name) {
    const client = this.clients.get(user) ?? new Client({ name: "editor", version: "1" });
    try {
      if (!this.clients.has(user)) await client.connect(this.transport(user));
      this.clients.set(user, client);
      const result = /** @type {any} */ (await client.callTool({ name, arguments: {} }));
      if (result.isError) throw new Error(result.content[0].text);
      return String(result.content[0].text);
    } catch (e) {
      this.seen.push(String(e));
      this.clients.delete(user);
      await client.close();
    }
  }

  async close() { for (const client of this.clients.values()) await client.close(); }
}

export class Direct extends Route {
  /** @type {Record<string, Record<string, any>>} by user */
  saved = {};

  /** @param {string} user */
  transport(user) {
    const { scenario, traits, url } = this.peer;
    const saved = (this.saved[user] ??= {});
    const redirectUrl = "http://127.0.0.1:1/callback";
    /** @type {any} */
    const authProvider = {
      redirectUrl,
      clientMetadata: { client_name: "editor", redirect_uris: [redirectUrl], token_endpoint_auth_method: "none", scope: "read offline_access" },
      clientInformation: () => saved.client,
      saveClientInformation: (/** @type {object} */ client) => { saved.client = client; },
      tokens: () => saved.tokens,
      saveTokens: (/** @type {object} */ tokens) => { saved.tokens = tokens; },
      codeVerifier: () => saved.verifier,
      saveCodeVerifier: (/** @type {string} */ verifier) => { saved.verifier = verifier; },
      redirectToAuthorization: (/** @type {URL} */ request) => { saved.request = request; },
      validateResourceURL: traits.rejectsResource && (() => undefined), // the SDK's setting that omits the resource
    };
    return new StreamableHTTPClientTransport(new URL(url), { authProvider: scenario.auth === "oauth" ? authProvider : undefined, requestInit: { headers: headersFor(this.peer) } });
  }

  /**
   * Clears the user's credentials, as clients offer to do, and logs in.
   * @param {string} user
   */
  async logIn(user) {
    this.saved[user] = {};
    await this.call(user, "me");
    try {
      const back = (await fetch(this.saved[user].request, { redirect: "manual", headers: { "X-User": user } })).headers.get("Location");
      await this.transport(user).finishAuth(String(new URL(String(back)).searchParams.get("code")));
    } catch (e) {
      this.seen.push(String(e));
    }
  }
}

export class Gateway extends Route {
  /** @type {Record<string, Map<string, string>>} by user */
  cookies = {};
  /** @type {string[]} the commands that an administrator has run */
  commands = [];
  /** @type {Record<string, string>} API tokens by user */
  tokens = {};

  /**
   * @param {Peer} peer
   * @param {string} alias
   * @param {string} url the public URL
   */
  constructor(peer, alias, url) {
    super(peer);
    [this.alias, this.url] = [alias, url];
  }

  /** Creates users for this server alone, because the gateway limits each user's logins. */
  async createUsers() {
    const headers = { Authorization: `Bearer ${process.env.MCPRAFT_TOKEN}`, "Content-Type": "application/json" };
    for (const user of ["alice", "bob", "mallory"]) {
      const res = await fetch(`http://${process.env.MCPRAFT_ADDR}/v1/tokens`, { method: "POST", headers, body: JSON.stringify({ name: `${user}-${this.alias}` }) });
      if (!res.ok) throw new Error(await res.text());
      this.tokens[user] = /** @type {any} */ (await res.json()).token;
    }
  }

  /** @param {string} user */
  transport(user) {
    return new StreamableHTTPClientTransport(new URL(`${this.url}/servers/${this.alias}/mcp`), { requestInit: { headers: { Authorization: `Bearer ${this.tokens[user]}` } } });
  }

  /**
   * Runs mcpraft as an administrator.
   * @param {...string} args
   * @returns {Promise<{ ok: boolean, text: string }>}
   */
  run(...args) {
    return new Promise((resolve) => execFile(String(process.env.MCPRAFT), args, (e, stdout, stderr) => resolve({ ok: !e, text: stdout + stderr })).stdin?.end());
  }

  /** Adds the server and its users. If the error names a flag, it runs the command again with that flag. */
  async add() {
    await this.createUsers();
    const headers = Object.entries(headersFor(this.peer)).flatMap(([name, value]) => ["--header", `${name}: ${value}`]);
    const args = ["upstreams", "add", this.alias, this.peer.url, "--wait", "0", ...headers, ...(this.peer.scenario.auth === "oauth" ? ["--login", "personal"] : [])];
    let { ok, text } = await this.run(...args);
    if (!ok && text.includes("--issuer")) {
      this.commands.push("upstreams add --issuer");
      ({ ok, text } = await this.run(...args, "--issuer", this.peer.origin));
    }
    if (!ok) this.seen.push(text);
    return ok;
  }

  /** Runs the newest command that status or an error has named, and reports whether there was a new one. */
  async repair() {
    const command = new RegExp(`mcpraft (upstreams set ${this.alias}(?: --[a-z-]+(?: (?!--)[^\\s;<"]+)?)+)`, "g");
    const texts = [...this.seen, (await this.run("status")).text];
    const named = [...texts.join("\n").matchAll(command)].map((match) => match[1]);
    const line = named.findLast((line) => !this.commands.includes(line) && !/ [A-Z]+( |$)/.test(line)); // without a placeholder
    if (!line) return false;
    this.commands.push(line);
    const { ok, text } = await this.run(...line.split(" ").map((word) => word.replace(/^'(.*)'$/, "$1")), "--yes", "--wait", "0");
    if (!ok) throw new Error(`the suggested command fails: ${line}\n${text}`);
    return true;
  }

  /**
   * Loads a page in the user's browser, and returns its text.
   * @param {string} user
   * @param {string} address
   * @param {Record<string, string>} [form]
   * @param {boolean} [abandon] do not follow a redirect to the provider
   * @returns {Promise<string>}
   */
  async browse(user, address, form, abandon = false) {
    const jar = (this.cookies[user] ??= new Map());
    const own = address.startsWith(`${this.url}/`);
    if (!own && (abandon || !address.startsWith(`${this.peer.origin}/`))) return "";
    const headers = own ? { Cookie: [...jar.values()].join("; ") } : { "X-User": user };
    const res = await fetch(address, { redirect: "manual", headers, ...(form && { method: "POST", body: new URLSearchParams(form) }) });
    for (const [cookie] of res.headers.getSetCookie().map((line) => line.split(";"))) {
      if (cookie.endsWith("=")) jar.delete(cookie.slice(0, -1));
      else jar.set(cookie.split("=")[0], cookie);
    }
    const [page, next] = [await res.text(), res.headers.get("Location")];
    if (own && res.status >= 400) this.seen.push(page.replace(/^[^]*<\/h1>|<[^>]*>/g, " ").replaceAll("&#39;", "'").replace(/ +/g, " ").trim());
    return next ? this.browse(user, new URL(next, address).href, undefined, abandon) : page;
  }

  /**
   * Connects the user's account in the portal.
   * @param {string} user
   * @param {boolean} [abandon] close the browser at the provider
   */
  async logIn(user, abandon = false) {
    const page = await this.browse(user, `${this.url}/connections/-/signin`, { token: this.tokens[user], server: this.alias });
    const csrf = page.match(/name="csrf" value="([^"]*)"/)?.[1] ?? "";
    await this.browse(user, `${this.url}/connections/${this.alias}`, { csrf, action: "connect" }, abandon);
  }
}
