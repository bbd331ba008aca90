// An MCP server and its OAuth provider on one loopback port, which behave as a scenario says.
//
// The tool me returns the caller's account. The tool wipe is denied: by the settings header if the
// scenario has one, and otherwise always. The provider denies the user mallory.
import { createHash, randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";

/** @typedef {import("node:http").IncomingMessage} Request */
/** @typedef {import("node:http").ServerResponse} Response */
/** @typedef {{ user: string, client: string, scope: string, challenge: string }} Grant */

export const apiKey = { "X-Api-Key": "valid-key" };
export const settings = { "X-MCP-Readonly": "true" };

/** @type {(res: Response, status: number, body: object) => void} */
function json(res, status, body) {
  res.writeHead(status, { "Content-Type": "application/json" }).end(JSON.stringify(body));
}

/**
 * Sends a response of the given form.
 * @param {Response} res
 * @param {import("./generate.mjs").Form} form
 * @param {unknown} [id] of the JSON-RPC request
 */
function deviate(res, form, id = null) {
  const [first, second, third] = String(form).split(" ");
  if (form === "closed") res.destroy();
  else if (form === "page") res.writeHead(200, { "Content-Type": "text/html" }).end("<html><body>Something went wrong</body></html>");
  else if (form === "empty result") json(res, 200, { jsonrpc: "2.0", id, result: {} });
  else if (form === 302) res.writeHead(302, { Location: "/elsewhere" }).end();
  else if (first === "rpc") json(res, Number(second), { jsonrpc: "2.0", id, error: { code: Number(third), message: "rejected" } });
  else if (second) json(res, Number(first), { error: second });
  else if (Number(form) < 300) res.writeHead(Number(form)).end();
  else json(res, Number(form), { message: "rejected" });
}

export class Peer {
  origin = "";
  registrations = 0;
  /** @type {string[]} the requests and their statuses, for the report of a failure */
  log = [];
  /** @type {Set<string>} */
  sessions = new Set();
  /** @type {Map<string, { secret?: string, canLogIn: boolean }>} */
  clients = new Map();
  /** @type {Map<string, Grant>} */
  codes = new Map();
  /** @type {Map<string, Grant>} */
  access = new Map();
  /** @type {Map<string, Grant>} */
  refresh = new Map();

  /** @param {import("./generate.mjs").Scenario} scenario */
  constructor(scenario) {
    this.scenario = scenario;
    this.traits = scenario.traits;
    this.scopes = this.traits.scopes ?? ["read"];
    this.http = createServer((req, res) => text(req).then((body) => this.serve(req, res, body), () => res.destroy()));
  }

  get url() { return `${this.origin}/mcp`; }

  async start() {
    await once(this.http.listen(0, "127.0.0.1"), "listening");
    this.origin = `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (this.http.address()).port}`;
    return this;
  }

  stop() { this.http.close().closeAllConnections(); }

  /** @param {string} user */
  forgetGrants(user) {
    for (const tokens of [this.access, this.refresh]) {
      for (const [token, grant] of tokens) if (grant.user === user) tokens.delete(token);
    }
  }

  /** Forgets all clients and tokens, only the clients, or only that the clients can start logins. */
  forgetClients() {
    for (const client of this.clients.values()) client.canLogIn = false;
    if (this.traits.forgets !== "logins") for (const state of [this.clients, this.refresh]) state.clear();
    if (this.traits.forgets === "everything") this.access.clear();
  }

  /** @type {(document: string, members: object) => Record<string, any>} */
  without(document, members) {
    return Object.fromEntries(Object.entries(members).filter(([name]) => !this.scenario.omitted.includes(`${document}.${name}`)));
  }

  /** @type {(step: string, res: Response, id?: unknown) => boolean} */
  deviates(step, res, id) {
    const form = this.scenario.responses[step];
    if (form) deviate(res, form, id);
    return Boolean(form);
  }

  /** @type {(req: Request, res: Response, body: string) => void} */
  serve(req, res, body) {
    const { pathname, searchParams } = new URL(String(req.url), this.origin);
    const message = body.startsWith("{") ? JSON.parse(body) : {};
    const form = new URLSearchParams(body);
    res.on("close", () => this.log.push(`${req.method} ${pathname} ${message.method ?? form.get("code")?.slice(0, 13) ?? form.get("grant_type") ?? ""} ${res.statusCode}`));
    switch (pathname) {
      case "/mcp": return this.mcp(req, res, message);
      case "/.well-known/oauth-protected-resource/mcp": return this.resourceMetadata(res);
      case `/.well-known/${this.traits.openID ? "openid-configuration" : "oauth-authorization-server"}`: return this.providerMetadata(res);
      case "/register": return this.register(res, message);
      case "/authorize": return this.authorize(req, res, searchParams);
      case "/token": return this.token(req, res, form);
      case "/revoke": return deviate(res, 200);
      default: return deviate(res, 404);
    }
  }

  /** @type {(req: Request) => string | undefined} */
  accountOf(req) {
    if (this.scenario.auth === "none") return "anyone";
    if (this.scenario.auth === "key") return req.headers["x-api-key"] === apiKey["X-Api-Key"] ? "anyone" : undefined;
    const grant = this.access.get(String(req.headers.authorization).slice("Bearer ".length));
    return grant?.scope.split(" ").includes("read") ? grant.user : undefined;
  }

  /** @type {(req: Request, res: Response, m: any) => void} */
  mcp(req, res, m) {
    if (m.method === "server/discover" && this.deviates(m.method, res, m.id)) return; // a proxy in front of the server
    const account = this.accountOf(req);
    if (!account) {
      const { header, resource_metadata } = this.without("challenge", { header: "Bearer", resource_metadata: `${this.origin}/.well-known/oauth-protected-resource/mcp` });
      if (header && this.scenario.auth === "oauth") res.setHeader("WWW-Authenticate", resource_metadata ? `Bearer resource_metadata="${resource_metadata}"` : header);
      return deviate(res, 401);
    }
    const readOnly = req.headers["x-mcp-readonly"] === "true";
    if (this.traits.settingsHeader === "required" && !readOnly) return deviate(res, 400);
    if (req.method !== "POST") return void (this.deviates(String(req.method), res) || deviate(res, req.method === "GET" ? 405 : 200));

    /** @param {object} result */
    const respond = (result) => {
      const response = { jsonrpc: "2.0", id: m.id, result };
      if (!this.traits.streams) return json(res, 200, response);
      res.writeHead(200, { "Content-Type": "text/event-stream" }).end(`data: ${JSON.stringify(response)}\n\n`);
    };
    const stateless = this.scenario.omitted.includes("initialize.session");
    if (m.method === "initialize") {
      const session = randomUUID();
      this.sessions.add(session);
      if (!stateless) res.setHeader("Mcp-Session-Id", session);
      return respond(this.without("initialize", { protocolVersion: "2025-06-18", capabilities: { tools: {} }, serverInfo: { name: "peer", version: "1" } }));
    }
    const session = req.headers["mcp-session-id"];
    if (!stateless && !session) return deviate(res, "rpc 400 -32000", m.id);
    if (!stateless && !this.sessions.has(String(session))) return void (this.deviates("lost session", res, m.id) || deviate(res, 404));
    if (m.id === undefined) return void (this.deviates(m.method, res) || deviate(res, 202));
    switch (m.method) {
      case "ping": return respond({});
      case "tools/list": return respond({ tools: ["me", "wipe"].map((name) => ({ name, inputSchema: { type: "object" } })) });
      case "tools/call":
        if (m.params.name === "wipe" && (readOnly || !this.traits.settingsHeader)) return deviate(res, 403);
        return respond({ content: [{ type: "text", text: `account ${account}` }] });
      default: return deviate(res, "rpc 200 -32601", m.id);
    }
  }

  /** @param {Response} res */
  resourceMetadata(res) {
    if (this.deviates("resource metadata", res)) return;
    json(res, 200, this.without("resource metadata", { resource: this.url, authorization_servers: [this.origin], scopes_supported: this.scopes }));
  }

  /** @param {Response} res */
  providerMetadata(res) {
    if (this.deviates("provider metadata", res)) return;
    const { clients, announced, offline } = this.traits;
    const methods = clients === "public" ? ["none"] : clients === "confidential" ? ["client_secret_basic"] : ["none", "client_secret_basic"];
    json(res, 200, this.without("provider metadata", {
      issuer: this.origin, authorization_endpoint: `${this.origin}/authorize`, token_endpoint: `${this.origin}/token`,
      registration_endpoint: `${this.origin}/register`, revocation_endpoint: `${this.origin}/revoke`, jwks_uri: `${this.origin}/keys`,
      response_types_supported: ["code"], subject_types_supported: ["public"], id_token_signing_alg_values_supported: ["RS256"],
      code_challenge_methods_supported: ["S256"], scopes_supported: offline === "never" ? ["read"] : ["read", "offline_access"],
      token_endpoint_auth_methods_supported: !clients || announced ? methods : clients === "public" ? undefined : ["none", "client_secret_basic"],
    }));
  }

  /** @type {(res: Response, metadata: any) => void} */
  register(res, metadata) {
    const { clients, registered = 201 } = this.traits;
    const method = clients === "confidential" ? "client_secret_basic" : metadata.token_endpoint_auth_method;
    if (clients === "public" && method !== "none") return deviate(res, "400 invalid_client_metadata");
    const [id, secret] = [randomUUID(), method === "none" ? undefined : randomUUID()];
    this.registrations++;
    this.clients.set(id, { secret, canLogIn: true });
    json(res, registered, this.without("client", { ...metadata, token_endpoint_auth_method: method, client_id: id, client_secret: secret }));
  }

  /** @type {(req: Request, res: Response, q: URLSearchParams) => void} */
  authorize(req, res, q) {
    const { rejectsResource, unknownAtLogin = 400 } = this.traits;
    const [client, user] = [String(q.get("client_id")), req.headers["x-user"]];
    /** @param {Record<string, string>} response */
    const back = (response) => void res.writeHead(302, { Location: `${q.get("redirect_uri")}?${new URLSearchParams({ ...response, state: q.get("state") ?? "" })}` }).end();
    if (!this.clients.get(client)?.canLogIn) return deviate(res, unknownAtLogin);
    if (q.has("resource") && rejectsResource === "page") return deviate(res, 400);
    if (q.has("resource") && rejectsResource?.includes("_")) return back({ error: rejectsResource });
    if (!user) return deviate(res, "page"); // the login form
    if (user === "mallory") return back({ error: "access_denied" });
    const code = randomUUID();
    this.codes.set(code, { user: String(user), client, scope: q.get("scope") || "read", challenge: String(q.get("code_challenge")) });
    back({ code });
  }

  /** @type {(req: Request, res: Response, form: URLSearchParams) => void} */
  token(req, res, form) {
    const { rejectsResource, offline, tokenType = "Bearer", unknownClient = "401 invalid_client", deadGrant = "400 invalid_grant" } = this.traits;
    const basic = req.headers.authorization;
    const [id, secret] = basic ? atob(basic.slice("Basic ".length)).split(":") : [form.get("client_id"), form.get("client_secret") ?? undefined];
    const client = this.clients.get(String(id));
    if (!client || client.secret !== secret) return deviate(res, unknownClient);
    const refreshing = form.has("refresh_token");
    if (form.has("resource") && rejectsResource === (refreshing ? "refresh" : "token")) return deviate(res, "400 invalid_target");
    const [grants, key] = refreshing ? [this.refresh, String(form.get("refresh_token"))] : [this.codes, String(form.get("code"))];
    const grant = grants.get(key);
    if (!grant || grant.client !== id) return deviate(res, refreshing ? deadGrant : "400 invalid_grant");
    if (!refreshing && grant.challenge !== createHash("sha256").update(String(form.get("code_verifier"))).digest("base64url")) return deviate(res, "400 invalid_grant");
    const lasting = offline === "on request" ? grant.scope.includes("offline_access") : offline !== "never";
    const tokens = this.without(refreshing ? "refresh" : "token", {
      access_token: randomUUID(), refresh_token: lasting ? randomUUID() : undefined, token_type: tokenType, expires_in: 3600, scope: grant.scope,
    });
    if (!refreshing || tokens.refresh_token) grants.delete(key);
    this.access.set(tokens.access_token, grant);
    if (tokens.refresh_token) this.refresh.set(tokens.refresh_token, grant);
    json(res, 200, tokens);
  }
}
