// Sends every TCP connection and name lookup of a Node.js program through the proxy of its sandbox, whichever agent or
// client opens it. Package egress describes the requests.
'use strict';

const dns = require('node:dns');
const fs = require('node:fs');
const net = require('node:net');

const proxyHost = '127.0.0.1';
const proxyPort = Number(process.env.MCPRAFT_PROXY_PORT);
const connect = net.Socket.prototype.connect;

/**
 * ask returns the proxy's response. A refusal becomes an error with the given code.
 * @param {string} path
 * @param {Record<string, string>} query
 * @param {string} code
 * @returns {Promise<string>}
 */
async function ask(path, query, code) {
	const socket = connect.call(new net.Socket(), { host: proxyHost, port: proxyPort });
	socket.write(`GET ${path}?${new URLSearchParams(query)} HTTP/1.0\r\n\r\n`);
	let response = '';
	for await (const text of socket.setEncoding('utf8')) {
		response += text;
	}
	const body = response.slice(response.indexOf('\r\n\r\n')).trim();
	if (!response.startsWith('HTTP/1.0 200 ')) {
		throw Object.assign(new Error(body), { code });
	}
	return body;
}

/**
 * parseArguments returns the options and the listener of a call of Socket.connect.
 * @param {any[]} args
 * @returns {[any, (() => void) | undefined]}
 */
function parseArguments(args) {
	const list = Array.isArray(args[0]) ? args[0] : args;
	const listener = list.find((arg) => typeof arg === 'function');
	if (typeof list[0] === 'object') {
		return [list[0] ?? {}, listener];
	}
	return [{ port: list[0], host: typeof list[1] === 'string' ? list[1] : undefined }, listener];
}

/**
 * customAddress calls the lookup function of a connection, with which a server can reject private addresses.
 * @param {net.LookupFunction} lookup
 * @param {string} host
 * @returns {Promise<string>}
 */
function customAddress(lookup, host) {
	return new Promise((resolve, reject) => {
		lookup(host, { all: true }, (error, found) => {
			if (error) {
				reject(error);
			} else {
				resolve(Array.isArray(found) ? found[0]?.address : found);
			}
		});
	});
}

/**
 * open completes the connection of a socket that waits for its address.
 * @param {any} socket
 * @param {any} options
 * @param {string} host
 */
async function open(socket, options, host) {
	const hasLookup = options.lookup && !net.isIP(host);
	const target = hasLookup ? await customAddress(options.lookup, host) : host;
	const tunnel = await ask('/route', { host: target, port: String(Number(options.port)) }, 'ECONNREFUSED');
	if (socket.destroyed) {
		return;
	}
	if (tunnel === '') {
		connect.call(socket, options);
		return;
	}
	// The request must precede the TLS handshake, and the writes that wait for the connection.
	socket.prependOnceListener('connect', () => fs.writeSync(socket._handle.fd, `${tunnel}\r\n\r\n`));
	connect.call(socket, { host: proxyHost, port: proxyPort });
}

/**
 * connectThroughProxy replaces Socket.connect.
 * @this {net.Socket}
 * @param {any[]} args
 * @returns {net.Socket}
 */
function connectThroughProxy(...args) {
	const [options, listener] = parseArguments(args);
	const host = options.host || 'localhost';
	const isTCP = !options.path && Number(options.port) > 0;
	const isProxy = host === proxyHost && Number(options.port) === proxyPort;
	if (!isTCP || isProxy) {
		return Reflect.apply(connect, this, args);
	}
	// With a lookup that never ends, the socket behaves as any other that is connecting.
	connect.call(this, { host: net.isIP(host) ? 'localhost' : host, port: options.port, lookup() {} }, listener);
	open(this, options, host).catch((error) => this.destroy(error));
	return this;
}

/**
 * lookupThroughProxy returns what dns.promises.lookup would return outside the sandbox.
 * @param {string} host
 * @param {any} options
 * @returns {Promise<any>}
 */
async function lookupThroughProxy(host, options) {
	const family = Number(String(options?.family ?? options).replace('IPv', ''));
	const addresses = await ask('/lookup', { host }, 'ENOTFOUND');
	const all = addresses.split('\n').map((address) => ({ address, family: net.isIP(address) }));
	const found = all.filter((entry) => !family || entry.family === family);
	if (found.length === 0) {
		throw Object.assign(new Error(`${host} has no IPv${family} address`), { code: 'ENOTFOUND' });
	}
	return options?.all ? found : found[0];
}

/** replaceLookups makes the proxy look up the names that the sandbox cannot. */
function replaceLookups() {
	const lookup = dns.promises.lookup;
	/** @type {(host: string, options?: any) => Promise<any>} */
	const replacement = (host, options) => lookup(host, options).catch(() => lookupThroughProxy(host, options));
	dns.promises.lookup = replacement;

	// A Proxy retains the properties that util.promisify reads.
	dns.lookup = new Proxy(dns.lookup, {
		apply(_target, _self, [host, ...rest]) {
			const callback = rest.pop();
			replacement(host, rest[0]).then(
				(found) => process.nextTick(callback, null, found.address === undefined ? found : found.address, found.family),
				(error) => process.nextTick(callback, error),
			);
			return {};
		},
	});
}

if (proxyPort) {
	net.Socket.prototype.connect = connectThroughProxy;
	replaceLookups();
}
