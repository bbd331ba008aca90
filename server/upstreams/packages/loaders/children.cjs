// Keeps the clients of a Node.js program away from the proxy's variables, and gives those variables to its children.
// network.cjs already routes every client, and some handle a proxy badly.
'use strict';

const childProcess = require('node:child_process');

const sandboxVariable = /^(https?_proxy|no_proxy|MCPRAFT_PROXY_PORT|NODE_OPTIONS|NODE_EXTRA_CA_CERTS|PYTHONPATH|SSL_CERT_FILE)$/i;

/** @type {Record<string, string | undefined>} */
let inherited = {};

/**
 * childEnvironment returns env with the variables that a child needs for its network.
 * @param {Record<string, string | undefined>} env
 * @returns {Record<string, string | undefined>}
 */
function childEnvironment(env) {
	const child = { ...inherited };
	for (const name in env) { // like Node.js, it includes the variables of a prototype
		child[name] = env[name];
	}
	child.NODE_OPTIONS = withLoaders(inherited.NODE_OPTIONS, child.NODE_OPTIONS, ' ');
	child.PYTHONPATH = withLoaders(inherited.PYTHONPATH, child.PYTHONPATH, ':');
	child.NODE_USE_ENV_PROXY = '1'; // for a shell that replaces NODE_OPTIONS
	if (!child.no_proxy || child.no_proxy === '*') {
		child.no_proxy = inherited.NO_PROXY;
	}
	return child;
}

/**
 * withLoaders returns the value of a variable that has both the loaders and a child's own entries.
 * @param {string | undefined} loaders
 * @param {string | undefined} own
 * @param {string} separator
 * @returns {string}
 */
function withLoaders(loaders = '', own = '', separator = '') {
	return own.includes(loaders) ? own : [loaders, own].filter(Boolean).join(separator);
}

/** replaceSpawn changes the method through which every asynchronous function starts a child. */
function replaceSpawn() {
	const prototype = /** @type {any} */ (childProcess.ChildProcess.prototype);
	const spawn = prototype.spawn;
	prototype.spawn = function (/** @type {{envPairs?: string[]}} */ options) {
		const given = Object.fromEntries((options.envPairs ?? []).map((pair) => pair.split(/=(.*)/s, 2)));
		options.envPairs = Object.entries(childEnvironment(given)).map(([name, value]) => `${name}=${value}`);
		return spawn.call(this, options);
	};
}

/** @param {'spawnSync' | 'execSync' | 'execFileSync'} name */
function replaceSync(name) {
	const plain = /** @type {Function} */ (childProcess[name]);
	childProcess[name] = (/** @type {any[]} */ ...args) => {
		const hasArguments = Array.isArray(args[1]) || (name !== 'execSync' && args[2] !== undefined);
		const at = hasArguments ? 2 : 1;
		args[at] = { ...args[at], env: childEnvironment(args[at]?.env ?? process.env) };
		return plain(...args);
	};
}

if (process.env.MCPRAFT_PROXY_PORT) {
	// JavaScript clients prefer no_proxy. Native modules in Go and Rust prefer NO_PROXY, and still need the proxy.
	process.env.NO_PROXY ||= 'none.invalid';
	inherited = Object.fromEntries(Object.entries(process.env).filter(([name]) => sandboxVariable.test(name)));
	process.env.no_proxy = '*';

	replaceSpawn();
	replaceSync('spawnSync');
	replaceSync('execSync');
	replaceSync('execFileSync');
}
