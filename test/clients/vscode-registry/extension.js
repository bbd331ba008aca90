// An extension for test/e2e/browser/scripts/vscode.mjs. It calls a tool as a chat does, and shows the result in the status bar.
const vscode = require("vscode");
const { setTimeout: pause } = require("node:timers/promises");

/** @returns {Promise<string>} */
async function call() {
  for (let tries = 0; tries < 120; tries++) {
    await vscode.commands.executeCommand("workbench.mcp.startServer", "*", { autoTrustChanges: true });
    const tool = vscode.lm.tools.find((t) => t.name.endsWith("whoami"));
    if (tool) {
      const result = await vscode.lm.invokeTool(tool.name, { input: {} });
      return `whoami returned ${result.content[0].value}`;
    }
    await pause(500);
  }
  return "no server has the tool whoami";
}

exports.activate = () => {
  vscode.commands.registerCommand("mcpraft.call", async () => vscode.window.setStatusBarMessage(await call().catch(String)));
  vscode.window.setStatusBarMessage("Registry test ready");
};
