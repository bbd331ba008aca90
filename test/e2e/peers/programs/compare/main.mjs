// Runs generated scenarios directly and through a gateway. It prints a JSON object for each seed.
//
//   node main.mjs FIRST-SEED COUNT PUBLIC-URL
//
// MCPRAFT names the binary. MCPRAFT_ADDR and MCPRAFT_TOKEN select the cluster.
import { setTimeout } from "node:timers/promises";
import { generate } from "./generate.mjs";
import { Peer } from "./peer.mjs";
import { Direct, Gateway } from "./routes.mjs";

/**
 * @typedef {object} Step
 * @property {string} name
 * @property {string} user
 * @property {string} [tool]
 * @property {(peer: Peer) => void} [event] happens before the call
 * @property {boolean} [repeats] the event happens again after a repair, to show that the repair has worked
 * @property {boolean} [bystander] only other users have acted, so no repair must be needed
 * @property {boolean} [abandons] another user starts logins at the gateway, and finishes none
 * @property {(s: import("./generate.mjs").Scenario) => boolean} [applies]
 */

/** @typedef {"works" | "works after a login" | "fails"} Outcome */

/** @type {Step["applies"]} */
const oauth = (s) => s.auth === "oauth";

/** @type {Step[]} */
const steps = [
  { name: "the first call", user: "alice" },
  { name: "a denied tool", user: "alice", tool: "wipe" },
  { name: "a denied user", user: "mallory", applies: oauth },
  { name: "an expired token", user: "alice", event: (peer) => peer.access.clear(), repeats: true, applies: oauth },
  { name: "a lost session", user: "alice", event: (peer) => peer.sessions.clear() },
  { name: "a second user", user: "bob" },
  { name: "a revoked grant", user: "alice", event: (peer) => peer.forgetGrants("alice"), applies: oauth },
  { name: "the second user again", user: "bob", applies: oauth },
  { name: "another user's abandoned logins", user: "bob", abandons: true, bystander: true, applies: oauth },
  {
    name: "logins after a partial loss of the client", user: "bob", event: (peer) => peer.forgetClients(), abandons: true, bystander: true,
    applies: (s) => ["clients", "logins"].includes(s.traits.forgets),
  },
  { name: "a forgotten client", user: "alice", event: (peer) => { peer.forgetClients(); peer.forgetGrants("alice"); }, applies: (s) => s.traits.forgets },
  { name: "the second user after a forgotten client", user: "bob", applies: (s) => s.traits.forgets === "everything" },
  { name: "a denied tool at the end", user: "alice", tool: "wipe" },
];

/**
 * Each excuse is a documented security decision, for which the gateway rejects what the SDK accepts.
 * @type {{ reason: string, error: RegExp, applies: (s: import("./generate.mjs").Scenario) => boolean }[]}
 */
const excuses = [{
  reason: "a provider must declare PKCE with S256 (docs/guides/logins.md#discovery)",
  error: /does not declare support for PKCE|cannot find an OAuth provider/,
  applies: (s) => s.omitted.includes("provider metadata.code_challenge_methods_supported") || "provider metadata" in s.responses,
}];

const [maxLogins, maxRepairs, maxRegistrations] = [3, 3, 12];

/**
 * Makes a call as a patient user does: again after a failure, and then after each of a few logins.
 * @param {Direct | Gateway} route
 * @param {Step} step
 * @returns {Promise<Outcome>}
 */
async function attempt(route, { user, tool = "me" }) {
  const personal = route.peer.scenario.auth === "oauth";
  const call = async () => {
    const text = await route.call(user, tool);
    if (text && text !== `account ${personal ? user : "anyone"}`) throw new Error(`${user} received ${text}`);
    return text;
  };
  if (await call() || await call()) return "works";
  for (let n = 0; personal && tool === "me" && n < (user === "mallory" ? 1 : maxLogins); n++) {
    await route.logIn(user);
    if (await call()) return "works after a login";
  }
  return "fails";
}

/**
 * Waits for a refresh. A server's rejections cause only one in 10 seconds, whereas real tokens last longer.
 * @param {Gateway} gateway
 * @param {Step} step
 */
async function settle(gateway, { user }) {
  for (let n = 0; n < 30 && !await gateway.call(user, "me"); n++) {
    if (gateway.peer.refresh.size === 0 || !String(gateway.seen.at(-1)).includes("was rejected by the server")) return;
    await setTimeout(500);
  }
}

/**
 * Runs a step at the gateway, and throws unless the outcome is as good as the direct one.
 * @param {Gateway} gateway
 * @param {Step} step
 * @param {Outcome} direct
 */
async function compare(gateway, step, direct) {
  step.event?.(gateway.peer);
  for (let n = 0; step.abandons && n < 4; n++) await gateway.logIn("mallory", true);
  for (let repairs = 0; ; repairs++) {
    if (direct === "works" && step.repeats) await settle(gateway, step);
    const ours = await attempt(gateway, step);
    const denied = step.tool || step.user === "mallory";
    if (ours === direct || direct === "fails" && !denied || direct !== "fails" && ours === "works") return;
    if (ours === "works after a login" && !step.repeats && repairs > 0) return; // a repair can disconnect users
    if (denied || step.bystander || repairs === maxRepairs || !await gateway.repair()) throw new Error(`${step.name}: directly it ${direct}, but through the gateway it ${ours}`);
    if (step.repeats) {
      await attempt(gateway, step);
      step.event?.(gateway.peer);
    }
  }
}

/** @param {number} seed */
async function run(seed) {
  const scenario = generate(seed);
  const direct = new Direct(await new Peer(scenario).start());
  const gateway = new Gateway(await new Peer(scenario).start(), `s${seed}`, process.argv[4]);
  /** @type {{ seed: number, scenario: string, compared: number, repairs: string[], excuse?: string, failure?: string }} */
  const report = { seed, scenario: JSON.stringify(scenario), compared: 0, repairs: gateway.commands };
  try {
    for (const step of steps.filter((step) => step.applies?.(scenario) ?? true)) {
      step.event?.(direct.peer);
      const outcome = await attempt(direct, step);
      if (step === steps[0] && outcome === "fails") break;
      if (step === steps[0] && !await gateway.add()) {
        report.excuse = excuses.find((e) => e.applies(scenario) && e.error.test(gateway.seen[0]))?.reason;
        if (report.excuse) break;
        throw new Error("the server works directly, but cannot be added");
      }
      await compare(gateway, step, outcome);
      report.compared++;
    }
    if (gateway.peer.registrations > maxRegistrations) throw new Error(`the gateway has registered ${gateway.peer.registrations} clients`);
  } catch (e) {
    report.failure = [String(e), "the last errors:", ...new Set(gateway.seen.slice(-6)), "the last requests:", ...gateway.peer.log.slice(-20)].join("\n");
  }
  await Promise.all([direct.close(), gateway.close()]);
  if (gateway.tokens.alice) await gateway.run("upstreams", "rm", gateway.alias, "--yes");
  direct.peer.stop();
  gateway.peer.stop();
  return report;
}

const [first, count] = process.argv.slice(2, 4).map(Number);
const seeds = Array.from({ length: count }, (_, i) => first + i).values();
// An alarm describes at most three upstreams.
await Promise.all(Array.from({ length: 3 }, async () => {
  for (const seed of seeds) console.log(JSON.stringify(await run(seed)));
}));
