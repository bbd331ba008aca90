// The gateway as the client in the auth/ scenarios of the conformance suite.
//
//   node auth.mjs URL           adds the server with a login, and calls its tools
//   node auth.mjs browse URL    acts as the browser
//
// MCPRAFT names the binary, and the usual variables select the cluster. If MCPRAFT_DRIVER is set,
// the test at that URL performs the scenario instead.
import { spawnSync } from "node:child_process";

const [first, second] = process.argv.slice(2);
if (first === "browse") {
  await fetch(second);
  process.exit(0);
}

const alias = `c${process.pid}`;
const context = JSON.parse(process.env.MCP_CONFORMANCE_CONTEXT ?? "{}");
if (process.env.MCPRAFT_DRIVER) {
  const response = await fetch(process.env.MCPRAFT_DRIVER, { method: "POST", body: JSON.stringify({ ...context, url: first }) });
  process.exit(response.ok ? 0 : 1);
}
const env = { ...process.env, BROWSER: `${process.execPath} ${process.argv[1]} browse` };

/**
 * Runs mcpraft, and returns its exit code and output.
 * @param {string[]} args
 * @param {string} [input]
 */
function mcpraft(args, input = "") {
  const { status, stdout, stderr } = spawnSync(String(process.env.MCPRAFT), args, { env, input, encoding: "utf8" });
  console.error(`mcpraft ${args.join(" ")}\n${stdout}${stderr}`);
  return { ok: status === 0, text: stdout + stderr };
}

if (context.private_key_pem) {
  // credentials add does no discovery, so this does what an administrator would.
  const resource = await (await fetch(new URL("/.well-known/oauth-protected-resource/mcp", first))).json();
  const server = await (await fetch(new URL("/.well-known/oauth-authorization-server", resource.authorization_servers[0]))).json();
  const flags = ["--token-url", server.token_endpoint, "--issuer", server.issuer, "--client-id", context.client_id, "--private-key-file", "-"];
  const called = mcpraft(["credentials", "add", alias, ...flags], context.private_key_pem).ok &&
    mcpraft(["upstreams", "add", alias, first, "--credential", alias]).ok && mcpraft(["tools", "call", `${alias}__test-tool`]).ok;
  mcpraft(["upstreams", "rm", alias]);
  process.exit(called ? 0 : 1);
}

const client = context.client_id ? ["--client-id", context.client_id, "--client-secret-file", "-"] : [];
const login = () => mcpraft(["upstreams", "login", alias, "--wait", "10s"]).ok;
const call = () => mcpraft(["tools", "call", `${alias}__test-tool`]);

let ok = mcpraft(["upstreams", "add", alias, first, "--login", "shared", "--wait", "0", ...client], context.client_secret).ok && login();
const result = ok ? call().text : "";
if (result.includes("needs more permissions")) {
  ok = login();
  call();
} else if (process.env.MCP_CONFORMANCE_SCENARIO?.endsWith("migration")) {
  // The provider is pinned, so only an administrator can follow the server to another provider.
  ok = mcpraft(["upstreams", "set", alias, "--unset", "login", "--login", "shared", "--wait", "0", "--yes"]).ok && login();
  call();
}
mcpraft(["upstreams", "rm", alias]);
process.exit(ok ? 0 : 1);
