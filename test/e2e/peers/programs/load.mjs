// A client by the official SDK that works while nodes come and go: calls that must not
// be done twice, lists, a question that is answered, a call that takes long. Each
// outcome is a line of JSON on stdout; the test counts them.
//
//   node load.mjs URL TOKEN SECONDS SDK     (see client.mjs)
import { open } from "./client.mjs";

const [url, token, seconds, sdk] = process.argv.slice(2);

const say = (line) => console.log(JSON.stringify(line));

// patience bounds one step, in ms. A step that needs it all is lost: nobody told
// the client what became of it.
const patience = 40_000;

async function step(kind, key, work) {
  const began = Date.now();
  let timer;
  const lost = new Promise((_, reject) => { timer = setTimeout(() => reject(new Error("lost")), patience); });
  try {
    const result = await Promise.race([work(), lost]);
    const failed = result?.isError === true;
    say({ kind, key, outcome: failed ? "failed" : "ok", why: failed ? text(result) : undefined, ms: Date.now() - began, result: text(result) });
    return !failed;
  } catch (e) {
    const why = String(e?.message ?? e);
    say({ kind, key, outcome: why === "lost" ? "lost" : "failed", why, ms: Date.now() - began });
    return false;
  } finally {
    clearTimeout(timer);
  }
}

// limit is how long the SDKs wait for an answer, in ms. Version 2 does not notice,
// in the modern era, that the stream of a call broke off; there this limit is what
// tells its user.
const limit = 15_000;

// prefix begins the names of the tools at the endpoint.
const prefix = process.env.TOOL_PREFIX ?? "";

const text = (result) => result?.content?.map((c) => c.text ?? "").join("");

const pause = (ms) => new Promise((done) => setTimeout(done, ms));

const { client, session, call } = await open(sdk, url, token, { ok: true });
const end = Date.now() + Number(seconds) * 1000;
const name = Math.random().toString(36).slice(2);

async function quick() {
  for (let n = 0; Date.now() < end; n++) {
    const key = `${name}-${n}`;
    await step("count", key, () => call(prefix + "count", { key }, { timeout: limit }));
    if (n % 5 === 0) await step("list", key, () => client.listTools());
    if (n % 7 === 0) await step("confirm", key, () => call(prefix + "confirm", { question: "go on?" }, { timeout: limit }));
    await pause(20);
  }
}

// slow goes on for a while when each of its few calls has met a kill.
async function slow() {
  let answered = false;
  for (let n = 0; Date.now() < end || (!answered && Date.now() < end + 60_000); n++) {
    let heard = 0;
    const key = `${name}-slow-${n}`;
    answered = (await step("slow", key, () => call(prefix + "slow", { steps: 4, delay_ms: 400 }, { timeout: limit, onprogress: () => { heard++; } }))) || answered;
    say({ kind: "progress", key, outcome: "ok", heard });
    await step("silent", key, () => call(prefix + "slow", { steps: 1, delay_ms: 6000 }, { timeout: limit }));
  }
}

say({ kind: "session", key: session() ?? "", outcome: "ok" });
await Promise.all([quick(), slow()]);
say({ kind: "session", key: session() ?? "", outcome: "ok" });
await client.close();
