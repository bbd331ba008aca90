// Interprets the text that a user enters to add a server.

const maxName = 16;
const schemes = { __proto__: null, http: 'http', https: 'http', ws: 'websocket', wss: 'websocket', tcp: 'tcp', tls: 'tcp' };
const isLoopback = (/** @type {string} */ host) => /^(localhost|127\.[\d.]+|\[::1\])([:/]|$)/i.test(host);

/**
 * interpret decides what text is. A name is sent to the registries, so text that could hold a secret or a private host is not a name.
 * @param {string} text @param {string[]} commands the names of the commands in the nodes' configuration
 * @returns {{kind: 'url', url: string, transport?: string} | {kind: 'command' | 'program' | 'name'}} transport is undefined if the URL is invalid
 */
export function interpret(text, commands) {
	if (commands.includes(text)) return { kind: 'command' };
	const hasScheme = /^[a-z][a-z0-9+.-]*:\/\//i.test(text);
	if (!hasScheme && /\s|^[./~]|^[a-z]:\\/i.test(text)) return { kind: 'program' };
	// A name is a word, an npm package, or a word under a reversed domain. A long run of characters can be a key.
	const name = /^(@[a-z0-9-]+\/|io\.github\.[\w-]+\/|(com|org|net|app|dev|[a-z]{2})\.(?!(com|org|net|io|dev|app|ai|internal|local|corp|lan)\/)[a-z0-9-]+\/)?[a-z0-9-]*$/i;
	if (name.test(text) && !/[a-z0-9]{20}|(\d[a-z-]*){6}/i.test(text) && !isLoopback(text)) return { kind: 'name' };
	if (/^[\w-]+$/.test(text) && !isLoopback(text)) return { kind: 'url', url: text, transport: undefined }; // even a DNS query would disclose it
	const url = hasScheme ? text : `${isLoopback(text) ? 'http' : 'https'}://${text}`;
	return { kind: 'url', url, transport: URL.canParse(url) && !/\s/.test(url) ? schemes[new URL(url).protocol.slice(0, -1)] : undefined };
}

/** nameFrom returns a valid server name that is not taken. @param {string} text @param {string[]} [taken] */
export function nameFrom(text, taken = []) {
	const words = text.toLowerCase().split(/[^a-z0-9]+/).filter((word) => word && !['mcp', 'server'].includes(word));
	for (let n = 1; ; n++) {
		const suffix = n > 1 ? `-${n}` : '';
		const name = (words.join('-') || 'server').slice(0, maxName - suffix.length).replace(/-$/, '') + suffix;
		if (!taken.includes(name)) return name;
	}
}

/** hostLabel returns the part of a URL's host that names the service, or '' for localhost and IP addresses. @param {string} url */
export function hostLabel(url) {
	const { hostname } = new URL(url);
	return isLoopback(hostname) || /^[\d.]+$|^\[/.test(hostname) ? '' : hostname.replace(/^((mcp|api|www)\.)+(?=.+\.)/, '').split('.')[0];
}

/** programLabel returns the package or script that a command line runs. @param {string} line */
export const programLabel = (line) => (line.split(/\s+/).find((word) => !/^-|=|^(npx|bunx|uvx?|pipx|node|deno|python3?|docker|run)$/.test(word)) ?? '').split(/[/\\]/).pop().replace(/[@:.].*/, '');
