#!/usr/bin/env node
// A stdio server whose tool needs the user's passwd entry.
const results = {
	'initialize': { protocolVersion: '2025-06-18', capabilities: { tools: {} }, serverInfo: { name: 'whoami', version: '1' } },
	'tools/list': { tools: [{ name: 'whoami', inputSchema: { type: 'object' } }] },
	'tools/call': { content: [{ type: 'text', text: `Node.js runs as ${require('node:os').userInfo().username}` }] },
};
require('node:readline').createInterface({ input: process.stdin }).on('line', (/** @type {string} */ line) => {
	const { id, method } = JSON.parse(line);
	const outcome = method in results ? { result: results[method] } : { error: { code: -32601, message: 'unknown method' } };
	if (id !== undefined) console.log(JSON.stringify({ jsonrpc: '2.0', id, ...outcome }));
});
