// A client by the official SDK that looks, four times a second and on one session, at what
// its user has: the tools that are listed, and those of PROBES that can be called. It prints
// a line of JSON whenever that changes, until it is killed.
//
//   node rights.mjs URL TOKEN SDK PROBES
//
// PROBES is a JSON object: arguments by the name of a tool. For SDK see client.mjs.
import { open } from "./client.mjs";

const [url, token, sdk, probes] = process.argv.slice(2);
const { client, call, session } = await open(sdk, url, token, {});

async function look() {
  const tools = (await client.listTools()).tools.map((t) => t.name).sort();
  const calls = [];
  for (const [name, args] of Object.entries(JSON.parse(probes))) {
    try {
      if (!(await call(name, args, { timeout: 10_000 })).isError) calls.push(name);
    } catch (e) {
      if (e.code !== -32602) throw e; // what is not allowed looks as if it were not there
    }
  }
  return { tools, calls, session: session() ?? "" };
}

for (let last = ""; ;) {
  let now;
  try {
    now = JSON.stringify(await look());
  } catch (e) {
    now = JSON.stringify({ failed: String(e?.message ?? e) });
  }
  if (now !== last) console.log(last = now);
  await new Promise((wake) => setTimeout(wake, 250));
}
