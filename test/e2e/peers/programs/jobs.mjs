// Runs jobs with the official clients. See Job in test/internal/fixture/jobs.go.
//
// The first line of input is a JSON list of jobs, and the second line releases late responses. The
// output is a JSON list of reports. The clients are:
//
//   sdk1, sdk1-tasks                    SDK 1, without and with its experimental task API
//   sdk1-default                        SDK 1 with that API, and without declaring any capability
//   legacy, auto                        SDK 2 in the legacy era, and in the newest era on offer
//   client-tasks                        SDK 2 with @modelcontextprotocol/client/ext/tasks
//   ext-tasks-legacy, ext-tasks-modern  SDK 2 with @modelcontextprotocol/ext-tasks
import { createInterface } from "node:readline";
import { Client as Client2, StreamableHTTPClientTransport as Transport2 } from "@modelcontextprotocol/client";
import { TASKS_EXTENSION_ID, TasksClientExtension } from "@modelcontextprotocol/client/ext/tasks";
import { createTaskSessionFromClient, resultFromTaskOutcome } from "@modelcontextprotocol/ext-tasks/client";
import { Client as Client1 } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport as Transport1 } from "@modelcontextprotocol/sdk/client/streamableHttp.js";
import * as types from "@modelcontextprotocol/sdk/types.js";

const MODERN = "2026-07-28";
const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
const jobs = JSON.parse((await lines.next()).value);
const released = lines.next();

// handlers returns the functions that respond to a server's requests, by method.
const handlers = ({ action }) => ({
  "elicitation/create": async ({ params }) => {
    if (action === "decline" || action === "cancel") return { action };
    if (action === "late") await released;
    if (params.mode === "url") return { action: "accept" };
    const values = Object.entries({ name: "Ada", confirm: true, interpretation: "snake" });
    return { action: "accept", content: Object.fromEntries(values.filter(([name]) => name in params.requestedSchema.properties)) };
  },
  "sampling/createMessage": () => ({ role: "assistant", model: "test", content: { type: "text", text: "blue" } }),
  "roots/list": () => ({ roots: [{ uri: "file:///work" }] }),
});
const schemas = {
  "elicitation/create": types.ElicitRequestSchema,
  "sampling/createMessage": types.CreateMessageRequestSchema,
  "roots/list": types.ListRootsRequestSchema,
};
const timeout = () => new Promise((_, reject) => setTimeout(reject, 40_000, new Error("the call did not end")));
const status = (task) => ({ content: [{ text: task.status }] });

// Each of the following functions calls a tool and returns its result. It sets outcome.task if the
// call returns a task. With the action "abort", it cancels the task and returns the task's status.

async function callSDK1Task(client, job, params, outcome) {
  const tasks = client.experimental.tasks;
  for await (const message of tasks.callToolStream(params, undefined, { task: job.force ? {} : undefined })) {
    if (message.type === "result") return message.result;
    if (message.type === "error") { // the stream omits the result of a failed task
      if (!outcome.id) throw message.error;
      return tasks.getTaskResult(outcome.id, types.CallToolResultSchema);
    }
    Object.assign(outcome, { task: true, id: message.task.taskId });
    if (job.action === "abort") return status(await tasks.cancelTask(outcome.id));
  }
}

async function callClientTask(tasks, job, params, outcome) {
  const { task, result } = await tasks.callTool(params);
  if (!task) return result;
  outcome.task = true;
  if (job.action === "abort") await tasks.cancel(task.taskId);
  const onUpdate = async ({ inputRequests = {} }) => {
    for (const [key, request] of Object.entries(inputRequests)) {
      await tasks.update(task.taskId, { [key]: await handlers(job)[request.method](request) });
    }
  };
  const last = await tasks.waitFor(task.taskId, { onUpdate });
  if (last.error) throw new Error(last.error.message);
  return last.result ?? status(last);
}

async function callExtTask(session, job, params, outcome) {
  const execution = await session.callTool(params.name, params.arguments, {
    task: { preference: "prefer" },
    declaration: job.force ? { name: params.name, inputSchema: {}, taskSupport: "optional" } : undefined,
  });
  outcome.task = execution.kind === "task";
  if (job.action === "abort") {
    await execution.cancel();
    return status(await session.task(execution.handle.taskId).result());
  }
  return resultFromTaskOutcome((await execution.settle()).outcome);
}

// rawDispatch sends a modern request. The ext-tasks package leaves that to the application.
const rawDispatch = (job) => async ({ method, params }, { signal } = {}) => {
  const response = await fetch(job.url, {
    method: "POST", signal, body: JSON.stringify({ jsonrpc: "2.0", id: 1, method, params }),
    headers: {
      Authorization: `Bearer ${job.token}`, "Content-Type": "application/json", Accept: "application/json, text/event-stream",
      "MCP-Protocol-Version": MODERN, "Mcp-Method": method, "Mcp-Name": params.name ?? params.taskId,
    },
  });
  const { result, error } = JSON.parse((await response.text()).match(/\{.*/g).at(-1)); // JSON, or the last event
  return error ? { kind: "error", error } : { kind: "result", result };
};

async function connect(job) {
  const name = job.client, first = name.startsWith("sdk1"), info = { name, version: "1" };
  const capabilities = { elicitation: { form: {}, url: {} }, sampling: {}, roots: {} };
  if (name === "sdk1-tasks" || name === "ext-tasks-legacy") capabilities.tasks = {};
  if (name === "ext-tasks-modern") capabilities.extensions = { [TASKS_EXTENSION_ID]: {} };
  const extensions = name === "client-tasks" ? [new TasksClientExtension()] : [];
  const mode = name.endsWith("legacy") ? "legacy" : "auto";
  const bare = name === "sdk1-default";
  const client = bare ? new Client1(info) : first ? new Client1(info, { capabilities }) : new Client2(info, { capabilities, extensions, versionNegotiation: { mode } });
  for (const [method, handler] of Object.entries(bare ? {} : handlers(job))) client.setRequestHandler(first ? schemas[method] : method, handler);
  const transport = new (first ? Transport1 : Transport2)(new URL(job.url), { requestInit: { headers: { Authorization: `Bearer ${job.token}` } } });
  await client.connect(transport);

  let call = (params) => client.callTool(params);
  if (name === "sdk1-tasks" || bare) call = (...args) => callSDK1Task(client, job, ...args);
  if (name === "client-tasks") call = (...args) => callClientTask(extensions[0], job, ...args);
  if (name.startsWith("ext-tasks")) {
    const session = createTaskSessionFromClient(client, {
      endpointId: job.url,
      onInputRequest: handlers(job)["elicitation/create"],
      rawDispatch: rawDispatch(job),
      v2RequestFraming: { protocolVersion: MODERN, clientInfo: info, clientCapabilities: capabilities },
    });
    call = (...args) => callExtTask(session, job, ...args);
  }
  return { client, call, era: transport.protocolVersion };
}

async function run(job) {
  const { client, call, era } = await connect(job);
  const report = { era, tools: (await client.listTools()).tools.map((tool) => tool.name), results: [] };
  for (const { tool, arguments: args } of job.calls) {
    const outcome = {};
    try {
      const { content, isError, _meta } = await Promise.race([call({ name: tool, arguments: args }, outcome), timeout()]);
      if (_meta?.["io.github.mcpraft/error"]) throw new Error(content[0].text); // the gateway has failed the call
      Object.assign(outcome, { text: content.map((c) => c.text ?? "").join(""), isError });
    } catch (e) {
      outcome.error = String(e);
    }
    report.results.push(outcome);
  }
  return report;
}

const reports = await Promise.all(jobs.map((job) => run(job).catch((e) => ({ error: String(e) }))));
process.stdout.write(JSON.stringify(reports), () => process.exit());
