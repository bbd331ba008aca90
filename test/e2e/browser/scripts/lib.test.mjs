// Unit tests for the console's modules that do not need a browser.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { indent, lineOf, read } from '../../../../server/admin/console/web/lib/json.js';
import { validate, Schema, InvalidInput } from '../../../../server/admin/console/web/lib/schema.js';
import { hostLabel, interpret, nameFrom, programLabel } from '../../../../server/admin/console/web/lib/address.js';
import { coverageOf, resourcesText, subjectsText } from '../../../../server/admin/console/web/lib/names.js';
import { merge, mergeTerms, minutes, restartedNodes, timeSeries } from '../../../../server/admin/console/web/lib/samples.js';
import { bytes, clientName, command, duration, issuers, latency, learnNames, number, plain, sentence, span, summary } from '../../../../server/admin/console/web/lib/format.js';
import { diff } from '../../../../server/admin/console/web/lib/diff.js';
import { fieldErrors } from '../../../../server/admin/console/web/lib/problems.js';
import { lanes } from '../../../../server/admin/console/web/pages/backups-timeline.js';

const violations = (value, schema) => validate(value, schema).map((m) => `${m.pointer} ${m.text}`);

test('diff loses no text, also beyond its limit', () => {
	const words = (n, step) => Array.from({ length: n }, (_, i) => (i * step) % 7).join(' ');
	for (const [before, after] of [['', 'a'], ['a b', ''], ['a a', 'a'], ['😀 x', '😁 x'], [words(50, 3), words(60, 2)], [words(5000, 3), words(5000, 2)]]) {
		const without = (change) => diff(before, after).filter((run) => run.change !== change).map((run) => run.text).join('');
		assert.deepEqual([without('ins'), without('del')], [before, after]);
	}
});

test('fieldErrors marks the fields that state a whole error', () => {
	const values = { name: 'crm', on: ['a'], when: '1', credential: '', notify_credential: 'key', 'rules.0.port': 'x', rules: [{}] };
	for (const [details, want] of [
		[{ field: 'grants[0].on[1]', problem: 'is bad; or worse', 'field.1': 'rules[0].port', 'reason.1': 'missing' }, { on: 'Is bad; or worse.', 'rules.0.port': 'Enter a value.' }],
		[{ field: 'alias', reason: 'too_long', limit: '2' }, { name: 'Too long. Remove at least 1 character.' }],
		[{ field: 'when', problem: 'must be true or false' }, { when: 'Must be true or false.' }],
		[{ value: 'key' }, { notify_credential: 'Invalid name: on: credential key does not exist.' }],
		[{ field: 'on', problem: 'is bad', 'field.1': 'other' }, {}],
		[{}, {}],
	]) {
		const error = { code: 'invalid', message: 'invalid name: on: credential key does not exist', hint: '', details };
		assert.deepEqual(fieldErrors(error, values), want, JSON.stringify(details));
	}
});

test('read agrees with JSON.parse', () => {
	for (const text of ['{}', '[]', ' {"a": [1, -2.5e3, true, null, "\\u00e4\\n"], "b": {"c": {}}} ', '"x"', '0', '{"__proto__": 1}']) assert.deepEqual(read(text).value, JSON.parse(text));
});

test('indent retains numbers and escapes invisible characters', () => {
	assert.equal(indent('{"a":[1.0,12345678901234567890,{}], "a":"{\\",: \\\\"}'), '{\n  "a": [\n    1.0,\n    12345678901234567890,\n    {}\n  ],\n  "a": "{\\",: \\\\"\n}');
	assert.equal(indent('"ä\u202e\u00a0\u00ad\u3164\ufe0f\u{e0041}"'), '"ä\\u202e\\u00a0\\u00ad\\u3164\\ufe0f\\udb40\\udc41"');
	assert.ok(indent('['.repeat(10_000) + ']'.repeat(10_000)).length < 1_000_000);
});

test('read reports the position of a syntax error', () => {
	for (const [text, line, column, message] of [
		['{\n  "a": 1\n  "b": 2\n}', 3, 3, /expected a comma or }/],
		['{"a": 1,}', 1, 9, /trailing comma/],
		["{'a': 1}", 1, 2, /double quotes/],
		['{"a": yes}', 1, 7, /invalid value/],
		['[1, 2', 1, 6, /missing closing ]/],
		['{"a": "x\n}', 1, 7, /missing closing quote/],
		['', 1, 1, /expected a value/],
		['{} {}', 1, 4, /unexpected text/],
		['['.repeat(100_000), 1, 202, /nested more than/],
	]) {
		const { mark } = read(text);
		assert.match(mark.text, message);
		assert.deepEqual(lineOf(text, mark.from), { line, column }, text.slice(0, 50));
	}
});

test('read escapes property names in pointers', () => {
	assert.deepEqual(read('{"a/b": [10, {"~": 2}]}').positions.get('/a~1b/1/~0'), { from: 19, to: 20 });
});

test('validate reports each violation', () => {
	const schema = { type: 'object', required: ['n', 'constructor'], additionalProperties: false, properties: {
		n: { type: 'integer', minimum: 1 }, color: { enum: ['red', 'blue'] }, tags: { type: 'array', maxItems: 1, items: { type: 'string' } }, constructor: { type: 'string', minLength: 1 },
		either: { anyOf: [{ type: 'string' }, { type: 'object', required: ['x'] }] }, maybe: { anyOf: [{ type: 'number' }, { type: 'null' }] },
	} };
	assert.deepEqual(violations({ n: 1, constructor: 'x', either: { x: 1 }, maybe: null }, schema), []);
	assert.deepEqual(violations({ n: 1.5, color: 'green', tags: ['a', 2], more: 1, constructor: '', either: {}, maybe: 'x' }, schema), [
		'/n must be an integer', '/color must be one of red, blue', '/tags must have at most 1 item', '/tags/1 must be a string', '/more is not an allowed property',
		'/constructor must not be empty', '/either does not match any allowed schema', '/maybe must be a number']);
	assert.deepEqual(violations({ n: new InvalidInput('1x', 'must be a number') }, schema), ['/constructor is required', '/n must be a number']);
});

test('a recursive schema terminates', () => {
	const self = { type: 'object', required: ['child'], properties: { child: { $ref: '#' }, loop: { $ref: '#/$defs/a' } }, $defs: { a: { $ref: '#/$defs/b' }, b: { allOf: [{ $ref: '#/$defs/a' }, { $ref: '#/$defs/a' }] } } };
	assert.deepEqual(new Schema(self).initial(), { child: {} });
	let deep = {};
	for (let i = 0; i < 100; i++) deep = { child: deep, loop: 1 };
	assert.ok(violations(deep, self).length <= 20);
});

test('an exponentially growing schema terminates', () => {
	const inner = { type: 'object', required: Array.from({ length: 200 }, (_, i) => `p${i}`), properties: Object.fromEntries(Array.from({ length: 200 }, (_, i) => [`p${i}`, { $ref: '#/$defs/inner' }])) };
	const schema = { ...inner, $defs: { inner } };
	const first = new Schema(schema).initial();
	assert.ok(JSON.stringify(first).length < 1_000_000);
	assert.ok(validate(first, schema).length < 100_000);
});

test('validate does not evaluate patterns', () => {
	assert.deepEqual(violations('a'.repeat(50) + '!', { type: 'string', pattern: '^(a+)+$' }), []);
});

test('plain formats objects and escapes control characters', () => {
	assert.equal(plain({ toString: 1 }), '{"toString":1}');
	assert.equal(plain('a\u202eb\u001b'), 'a\\u202eb\\u001b');
});

test('lanes shows a gap only where the cluster reports a gap', () => {
	const at = (minute) => `2026-05-12T14:${String(minute).padStart(2, '0')}:00Z`;
	const pitr = {
		timeline: 'b', lag_seconds: 60,
		restorable: [
			{ timeline: 'a', first: 1, last: 9, from: at(0), until: at(5) },
			{ timeline: 'b', first: 20, last: 29, from: at(10), until: at(15) }, { timeline: 'b', first: 40, last: 49, from: at(20), until: at(25) }, { timeline: 'b', first: 52, last: 52, from: at(30), until: at(30) },
		],
		gaps: [{ timeline: 'b', first: 30, last: 39, reason: 'recorded', text: 'lost' }],
	};
	const described = lanes(pitr, Date.parse(at(40))).map((lane) => `${lane.timeline}: ${lane.segments.map((p) => `${p.kind} ${new Date(p.from).getUTCMinutes()}-${new Date(p.to).getUTCMinutes()}`).join(', ')}`);
	assert.deepEqual(described, ['a: restorable 0-5', 'b: restorable 10-15, gap 15-20, restorable 20-25, pending 25-30, restorable 30-39, pending 39-40']);
});

const at = (second) => new Date(second * 1000).toISOString();

test('merge replaces repeated steps and drops old samples', () => {
	const sample = (second, n) => ({ timestamp: at(second), n });
	const known = [sample(0, 1), sample(30, 2), sample(60, 3)];
	assert.deepEqual(merge(known, [sample(60, 4), sample(90, 5)], 60).map((s) => s.n), [2, 4, 5]);
	assert.deepEqual(merge(known, [], 60), known);
});

test('timeSeries inserts a gap for missing samples', () => {
	const { times, values } = timeSeries([0, 5, 10, 40].map((second) => ({ at: at(second), n: second || undefined })), (s) => s.at, 5);
	assert.deepEqual([times, values((s) => s.n)], [[0, 5, 10, 35, 40], [null, 5, 10, null, 40]]);
});

test('mergeTerms records each leader change once', () => {
	const seen = (second, term, leader) => ({ app: { timestamp: at(second) }, raft: { term, leader } });
	const nodes = [{ samples: [seen(0, 2, 'a'), seen(5, 3, ''), seen(10, 3, 'b')] }, { samples: [seen(1, 2, 'a'), seen(6, 3, 'b')] }];
	assert.deepEqual(mergeTerms(mergeTerms([], nodes), nodes).map((t) => [t.at, t.leader, t.changed]), [[0, 'a', false], [6, 'b', true]]);
});

test('sentence capitalizes text unless it starts with a name or a command', () => {
	assert.deepEqual(['upstream a is failing', 'dev-1 is unreachable', 'mcpraft status shows it', 'as.user: none', 'alpha is down'].map((text) => sentence(text, ['alpha'])),
		['Upstream a is failing', 'dev-1 is unreachable', 'mcpraft status shows it', 'as.user: none', 'alpha is down']);
});

test('every polls only while the tab is visible', async (t) => {
	const tab = (globalThis.document = Object.assign(new EventTarget(), { baseURI: 'http://node.test/console/', hidden: true }));
	const { every } = await import('../../../../server/admin/console/web/lib/data.js');
	t.mock.timers.enable({ apis: ['setTimeout'] });
	let calls = 0;
	const after = async (seconds, change) => {
		if (change) Object.assign(tab, change).dispatchEvent(new Event('visibilitychange'));
		for (let i = 0; i < seconds; i++) {
			await null; // lets the previous call finish
			t.mock.timers.tick(1000);
		}
		return calls;
	};
	const end = every(1000, () => calls++);
	assert.deepEqual([await after(3), await after(3, { hidden: false }), await after(3, { hidden: true })], [0, 4, 4]);
	end();
	assert.equal(await after(3, { hidden: false }), 4);
});

test('summary returns the first paragraph and marks omitted text', () => {
	assert.equal(summary('\n    Adds two\n    numbers.\n    '), 'Adds two numbers.');
	assert.equal(summary('Adds.\n\n  Args: a, b'), 'Adds. …');
	assert.equal(summary('word '.repeat(100)), `${'word '.repeat(60)}…`);
	assert.equal(summary(undefined), '');
});

test('formats distinguish zero from no data', () => {
	assert.deepEqual([number(0), number(undefined), number(1234.5), bytes(1536), bytes(null), latency(1500), span(90_000), duration('1h0m0s')], ['0', '–', '1,235', '1.5 KiB', '–', '1.5 s', '1 min', '1h']);
	assert.deepEqual(['2160h0m0s', '24h0m0s', '49h0m0s'].map(duration), ['90d', '24h', '49h']);
});

test('command quotes words and omits empty words', () => {
	assert.equal(command('mcpraft', '', false, 'a b', "it's"), `mcpraft 'a b' 'it'\\''s'`);
});

test('restartedNodes returns nodes whose history starts late', () => {
	const node = (name, second) => ({ node: name, samples: [{ app: { timestamp: at(second) } }] });
	assert.deepEqual(restartedNodes({ cluster: [{ timestamp: at(0) }], nodes: [node('a', 5), node('b', 60)] }, 5), [{ node: 'b', from: at(60) }]);
});

test('raftSeries does not report sampling skew as lag', async () => {
	globalThis.document ??= { baseURI: 'http://node.test/console/' };
	const { commitRate, raftSeries } = await import('../../../../server/admin/console/web/pages/cluster-history.js');
	const samples = (...indexes) => indexes.map((index, i) => ({ timestamp: at(5 * i), raft: { committed_index: index, applied_index: index } }));
	const { lag } = raftSeries(new Map([['leader', samples(100, 200, 300)], ['skewed', samples(90, 190, 290)], ['behind', samples(10, 20, 30)]]), 5);
	assert.deepEqual([lag('skewed'), lag('behind')], [[0, 0, 0], [0, 80, 170]]);
	assert.deepEqual([commitRate(samples(100, 200, 300)), commitRate([])], [20, undefined]);
});

test('minutes counts what happened in each minute', () => {
	const sample = (at, rate, p99_ms) => ({ timestamp: new Date(at * 1000).toISOString(), sessions: 3, own_sessions: 1, messages: { rate }, upstream_error_rate: rate, denial_rate: 0, p99_ms });
	const idle = (from, to) => Array.from({ length: (to - from) / 5 + 1 }, (_, i) => sample(from + 5 * i, 0));
	const burst = [sample(3), sample(5, 11 / 2, 4063), ...idle(10, 65)]; // the first interval is short
	const late = [sample(0), ...idle(5, 55), sample(60, 1 / 5)];
	const { errors, p99, sessions } = minutes([burst, late], false, 300);
	assert.deepEqual(errors, [0, ...Array(11).fill(11), 12, 1]);
	assert.deepEqual([p99.at(-2), p99.at(-1), sessions.at(-1)], [4063, null, 4]);
	assert.deepEqual(minutes([idle(0, 65)], false, 10).errors, [null, 0, 0], 'the first minute is incomplete');
	assert.equal(minutes([burst], true, 300).errors.at(-1), null, 'the server is not tracked');
	assert.deepEqual([true, false].map((current) => minutes([idle(0, 100), late], false, 300, [true, current]).errors.at(-1)), [1, 0], 'a slow clock, and a stopped node');
	assert.deepEqual(minutes([[]], false, 300).times, []);
});

test('the totals cover the range, and one slow call is not typical', () => {
	const sample = (at, rate, ms) => ({ timestamp: new Date(at * 1000).toISOString(), sessions: 0, messages: { rate }, upstream_error_rate: 0, denial_rate: rate, p50_ms: ms, p99_ms: ms });
	const samples = [sample(0), sample(5, 2, 8), sample(10, 0.2, 10_000), ...Array.from({ length: 100 }, (_, i) => sample(15 + 5 * i, 0))];
	assert.deepEqual(minutes([samples], false, 900).totals, { requests: 11, errors: 0, denials: 11, p50: 8, p99: 10_000 });
	assert.deepEqual(minutes([samples], false, 300).totals, { requests: 0, errors: 0, denials: 0, p50: undefined, p99: undefined });
	assert.equal(minutes([samples.slice(1)], true, 900).totals.requests, undefined, 'the server is not tracked');
});

test('subjects and resources have names', () => {
	issuers.set('corp', 'https://id.example');
	learnNames({ 'user:https://id.example#u1': 'Ann (corp#u9) <ann@example.org>', 'user:https://id.example#u2': 'Ann ‹ann@example.org› (corp#u2)' });
	assert.equal(subjectsText(['user:corp#u1', 'user:https://id.example#u2', 'group:https://id.example#a#b', 'issuer:corp', 'user:mcpraft#ci', 'odd']),
		'Ann (corp#u9) (ann@example.org), Ann ‹ann@example.org› (corp#u2), a#b (group at corp), Everyone at corp, ci (API token holder), odd');
	assert.equal(resourcesText(['*', 'server/crm', 'tool/crm/a/b', 'crm__get__all', 'tool/*/*', '!crm__x', 'role/user']), 'All servers, crm, a/b of crm, get__all of crm, All tools of any server, !crm__x, role/user');
});

test('interpret sends only names to a registry', () => {
	for (const [kind, texts] of Object.entries({
		name: ['github', 'io.github.example/crm', 'com.example/mcp', '@example/crm'],
		command: ['files'],
		program: ['npx -y crm', 'KEY=1 uvx crm', 'npx mcp-remote https://example.com', 'crm secret', './crm', '/usr/bin/crm', '~/crm', 'C:\\crm.exe'],
		url: ['localhost', 'localhost/mcp', 'crm:8080', 'mcp.example.com', 'app.example.com/mcp', 'crm.corp/mcp', 'com.example/mcp?key=1', '10.0.0.1/mcp',
			'app.example.de/key', 'eu.acme.cloud/KEY123', 'dev.corp/mcp', 'crm-mcp/mcp', 'com.example/sk_live_abc'],
	})) for (const text of texts) assert.equal(interpret(text, ['files']).kind, kind, text);
	for (const [text, url, transport] of [
		['localhost:3000', 'http://localhost:3000', 'http'], ['localhost.example.com', 'https://localhost.example.com', 'http'], ['WSS://a.example', 'WSS://a.example', 'websocket'],
		['tls://a.example:1', 'tls://a.example:1', 'tcp'], ['https://', 'https://'], ['https://a.example/a b', 'https://a.example/a b'], ['constructor://a', 'constructor://a'],
		['key_abcdef', 'key_abcdef'], ['abcdefghijklmnopqrstuvwxyz', 'abcdefghijklmnopqrstuvwxyz'], ['3f2a-91c4-77d0', '3f2a-91c4-77d0'],
	]) assert.deepEqual(interpret(text, []), { kind: 'url', url, transport });
});

test('a proposed name is valid and free', () => {
	assert.deepEqual(['https://mcp.crm.example/mcp', 'https://api.example', 'http://127.0.0.1:1', 'http://[::1]'].map(hostLabel), ['crm', 'api', '', '']);
	assert.deepEqual(['uvx mcp-server-git', 'KEY=1 python3 /srv/notes.py', 'docker run -i example/wiki:2'].map((line) => nameFrom(programLabel(line))), ['git', 'notes', 'wiki']);
	assert.equal(nameFrom('<日本語>'), 'server');
	assert.equal(nameFrom('a'.repeat(13) + ' bcd', ['aaaaaaaaaaaaa-bc']), 'aaaaaaaaaaaaa-2');
});

test('clientName omits only the real ID', () => {
	const id = 'dcr:f157a3b2c4d5e6f708192a3b';
	assert.deepEqual([clientName(id, `A (b) (${id})`), clientName(id), clientName('cli'), clientName(undefined), clientName(id, 'A\u202e')], ['A (b)', 'dcr:f157a3b2…', 'cli', '', 'A\\u202e']);
});

test('coverageOf does not limit an administrative role on * to servers', () => {
	assert.deepEqual([{ role: 'admin', on: ['*'] }, { role: 'admin', on: ['server/*'] }, { role: 'user', on: ['*'] }].map(coverageOf), ['Everything in the role', 'All servers', 'All servers']);
});
