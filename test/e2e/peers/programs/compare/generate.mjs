// Turns a seed into a scenario: a conforming server and provider, with a few deviations.
import { createHash } from "node:crypto";

/**
 * A step's response is a status, or one of the forms that `deviate` in peer.mjs knows.
 * @typedef {number | string} Form
 */

/**
 * @typedef {object} Scenario
 * @property {"none" | "key" | "oauth"} auth
 * @property {Record<string, Form>} responses replaces the response to a step
 * @property {string[]} omitted members of responses, as DOCUMENT.MEMBER
 * @property {Record<string, any>} traits other behavior; see peer.mjs
 */

/** @typedef {<T>(list: T[]) => T} Pick */

/** @typedef {{ oauth: boolean, apply: (s: Scenario, pick: Pick) => void }} Variation */

const rejections = [400, 401, 403, 404, 405, 406, 409, 415, 422, 429, 500, 501, 502, 503];
const unusable = [202, 204, 302, "page", "empty result", "closed", "rpc 200 -32601", "rpc 400 -32020", "rpc 400 -32021", "rpc 403 -32000"];
const oauthErrors = ["400 invalid_grant", "400 invalid_request", "400 unauthorized_client", "401 invalid_client", "403 access_denied", 400, 401, 403, 404, 422, 500, "page"];

/** @type {(step: string, forms: Form[], oauth?: boolean) => Variation} */
const respond = (step, forms, oauth = false) => ({ oauth, apply: (s, pick) => { s.responses[step] = pick(forms); } });

/** @type {(document: string, members: string[], oauth?: boolean) => Variation} */
const omit = (document, members, oauth = true) => ({ oauth, apply: (s, pick) => { s.omitted.push(`${document}.${pick(members)}`); } });

/** @type {(choices: Record<string, any[]>, oauth?: boolean) => Variation} */
const trait = (choices, oauth = true) => ({
  oauth,
  apply: (s, pick) => { for (const [name, values] of Object.entries(choices)) s.traits[name] = pick(values); },
});

/** @type {Variation[]} */
export const variations = [
  // Discovery and the session
  respond("server/discover", [401, 403]),
  respond("server/discover", rejections),
  respond("server/discover", unusable),
  respond("notifications/initialized", [200, 204, 400, 404, 500]),
  respond("GET", [400, 401, 403, 404, 500, "page", "closed"]),
  respond("DELETE", [404, 405, 500]),
  respond("lost session", [400, 401, 410, 500, "rpc 400 -32000", "rpc 200 -32001"]),
  omit("initialize", ["session", "serverInfo", "capabilities"], false),
  trait({ streams: [true] }, false),
  trait({ settingsHeader: ["optional", "required"] }, false),

  // Metadata
  omit("challenge", ["resource_metadata", "header"]),
  respond("resource metadata", [401, 403, 404, 500, "page"], true),
  omit("resource metadata", ["resource", "authorization_servers", "scopes_supported"]),
  respond("provider metadata", [403, 404, "page"], true),
  omit("provider metadata", ["scopes_supported", "token_endpoint_auth_methods_supported", "code_challenge_methods_supported", "revocation_endpoint"]),
  trait({ openID: [true] }),

  // Registration
  trait({ registered: [200, 202] }),
  omit("client", ["token_endpoint_auth_method", "redirect_uris", "grant_types"]),
  trait({ clients: ["public", "confidential"], announced: [true, false] }),

  // Authorization, tokens and refreshes
  trait({ rejectsResource: ["invalid_target", "invalid_request", "server_error", "page", "token", "refresh"] }),
  trait({ offline: ["on request"], scopes: [[], ["read"]] }),
  trait({ offline: ["never"] }),
  trait({ tokenType: ["bearer", "access_token", "JWT"] }),
  omit("token", ["expires_in", "scope", "token_type"]),
  omit("refresh", ["refresh_token", "expires_in"]),
  trait({ deadGrant: oauthErrors }),

  // A provider that forgets its clients
  trait({ forgets: ["everything"], unknownClient: oauthErrors, unknownAtLogin: [400, 422, "page"] }),
  trait({ forgets: ["everything"], unknownClient: ["400 invalid_grant", 422], unknownAtLogin: [400, 422, "page"] }),
  trait({ forgets: ["clients", "logins"], unknownClient: oauthErrors, unknownAtLogin: [400, 422, "page"] }),
];

/**
 * Returns the scenario of a seed. Consecutive seeds start from consecutive variations, so that a short
 * run has all of them.
 * @param {number} seed
 * @returns {Scenario}
 */
export function generate(seed) {
  let draws = 0;
  /** @type {Pick} */
  const pick = (list) => list[createHash("sha256").update(`${seed} ${draws++}`).digest().readUInt32BE() % list.length];
  const chosen = [variations[seed % variations.length]];
  for (let more = pick([0, 1, 2]); more > 0; more--) chosen.unshift(pick(variations));
  /** @type {Scenario} */
  const s = { auth: chosen.some((v) => v.oauth) ? "oauth" : pick(["none", "key", "oauth"]), responses: {}, omitted: [], traits: {} };
  for (const v of chosen) v.apply(s, pick);
  return s;
}
