// Lists everything that a client may observe differently after mcpraft setup. Both runs pass through these filters.

/** @typedef {import('./harness.mjs').Json} Json */

/** comparableResult returns a copy of a result without the known differences. @param {string} method @param {Json} original */
export function comparableResult(method, original) {
	const result = structuredClone(original);
	// The node identifies itself, and the request of a failed call.
	delete result._meta?.['io.github.mcpraft/cluster'];
	delete result._meta?.['io.github.mcpraft/request_id'];
	if (Object.keys(result._meta ?? {}).length === 0) delete result._meta;
	if (method === 'initialize') {
		// The node does not support tasks/list.
		delete result.capabilities.tasks?.list;
	}
	for (const tool of method === 'tools/list' ? result.tools : []) {
		// The node omits the default, and creates a required task if the client does not.
		const support = tool.execution?.taskSupport ?? 'forbidden';
		tool.execution = { ...tool.execution, taskSupport: support === 'required' ? 'optional' : support };
	}
	return result;
}

/**
 * comparableNotifications returns the notifications among a server's messages, without the known differences.
 * @param {Json[]} messages @param {number} restart The number of messages before the first restart of the node.
 */
export function comparableNotifications(messages, restart) {
	return messages.filter(({ id, method, params }, i) => {
		if (id !== undefined) return false;
		// The node does not support task notifications.
		if (method === 'notifications/tasks/status') return false;
		// After a restart, the node reports that every list may have changed.
		if (method.endsWith('/list_changed')) return i < restart;
		// The node cancels and repeats a roots/list that outlasts a concurrent request of the client.
		return method !== 'notifications/cancelled' || !messages.some((m) => m.method === 'roots/list' && m.id === params.requestId);
	});
}
