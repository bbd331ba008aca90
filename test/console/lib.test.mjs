// The parts of the console that can be tried without a browser: schemas that servers have written, JSON that people type.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { lineOf, read } from '../../server/console/web/lib/json.js';
import { mistakes, Schema, Unfinished } from '../../server/console/web/lib/schema.js';
import { merged, overTime, terms } from '../../server/console/web/lib/samples.js';
import { plain, sentence, summary } from '../../server/console/web/lib/words.js';
import { lanes } from '../../server/console/web/pages/backups-band.js';

const told = (value, schema) => mistakes(value, schema).map((m) => `${m.place} ${m.text}`);

test('what is typed is read as JSON.parse reads it', () => {
	for (const text of ['{}', '[]', ' {"a": [1, -2.5e3, true, null, "\\u00e4\\n"], "b": {"c": {}}} ', '"x"', '0', '{"__proto__": 1}']) assert.deepEqual(read(text).value, JSON.parse(text));
});

test('a mistake has its place', () => {
	for (const [text, line, column, said] of [
		['{\n  "a": 1\n  "b": 2\n}', 3, 3, /a comma or } is expected/],
		['{"a": 1,}', 1, 9, /comma is before it/],
		["{'a': 1}", 1, 2, /double quotes/],
		['{"a": yes}', 1, 7, /no value/],
		['[1, 2', 1, 6, /the text ends/],
		['{"a": "x\n}', 1, 7, /quote that ends/],
		['', 1, 1, /a value is missing/],
		['{} {}', 1, 4, /more after the end/],
		['['.repeat(100_000), 1, 202, /inside each other/],
	]) {
		const { mark } = read(text);
		assert.match(mark.text, said);
		assert.deepEqual(lineOf(text, mark.from), { line, column }, text.slice(0, 50));
	}
});

test('values have their places, whatever their names are', () => {
	assert.deepEqual(read('{"a/b": [10, {"~": 2}]}').places.get('/a~1b/1/~0'), { from: 19, to: 20 });
});

test('mistakes are those that the schema names', () => {
	const schema = { type: 'object', required: ['n', 'constructor'], additionalProperties: false, properties: {
		n: { type: 'integer', minimum: 1 }, colour: { enum: ['red', 'blue'] }, tags: { type: 'array', maxItems: 1, items: { type: 'string' } }, constructor: { type: 'string', minLength: 1 },
		either: { anyOf: [{ type: 'string' }, { type: 'object', required: ['x'] }] }, maybe: { anyOf: [{ type: 'number' }, { type: 'null' }] },
	} };
	assert.deepEqual(told({ n: 1, constructor: 'x', either: { x: 1 }, maybe: null }, schema), []);
	assert.deepEqual(told({ n: 1.5, colour: 'green', tags: ['a', 2], more: 1, constructor: '', either: {}, maybe: 'x' }, schema), [
		'/n must be a whole number', '/colour must be one of red, blue', '/tags may have at most 1', '/tags/1 must be a text', '/more is not known here',
		'/constructor must not be empty', '/either matches none of the forms that it may have', '/maybe must be a number']);
	assert.deepEqual(told({ n: new Unfinished('1x', 'must be a number') }, schema), ['/constructor is needed', '/n must be a number']);
});

test('a schema that refers to itself ends', () => {
	const self = { type: 'object', required: ['child'], properties: { child: { $ref: '#' }, loop: { $ref: '#/$defs/a' } }, $defs: { a: { $ref: '#/$defs/b' }, b: { allOf: [{ $ref: '#/$defs/a' }, { $ref: '#/$defs/a' }] } } };
	assert.deepEqual(new Schema(self).first(), { child: {} });
	let deep = {};
	for (let i = 0; i < 100; i++) deep = { child: deep, loop: 1 };
	assert.ok(told(deep, self).length <= 20);
});

test('a schema that grows with each level ends', () => {
	const inner = { type: 'object', required: Array.from({ length: 200 }, (_, i) => `p${i}`), properties: Object.fromEntries(Array.from({ length: 200 }, (_, i) => [`p${i}`, { $ref: '#/$defs/inner' }])) };
	const schema = { ...inner, $defs: { inner } };
	const first = new Schema(schema).first();
	assert.ok(JSON.stringify(first).length < 1_000_000);
	assert.ok(mistakes(first, schema).length < 100_000);
});

test('patterns of servers are not tried', () => {
	assert.deepEqual(told('a'.repeat(50) + '!', { type: 'string', pattern: '^(a+)+$' }), []);
});

test('what is no text is shown all the same', () => {
	assert.equal(plain({ toString: 1 }), '{"toString":1}');
	assert.equal(plain('a\u202eb\u001b'), 'a\\u202eb\\u001b');
});

test('between what can be restored is a gap only if the cluster knows of one', () => {
	const at = (minute) => `2026-05-12T14:${String(minute).padStart(2, '0')}:00Z`;
	const pitr = {
		timeline: 'b', lag_seconds: 60,
		restorable: [
			{ timeline: 'a', first: 1, last: 9, from: at(0), until: at(5) },
			{ timeline: 'b', first: 20, last: 29, from: at(10), until: at(15) }, { timeline: 'b', first: 40, last: 49, from: at(20), until: at(25) }, { timeline: 'b', first: 52, last: 52, from: at(30), until: at(30) },
		],
		gaps: [{ timeline: 'b', first: 30, last: 39, reason: 'recorded', text: 'lost' }],
	};
	const told = lanes(pitr, Date.parse(at(40))).map((lane) => `${lane.timeline}: ${lane.pieces.map((p) => `${p.kind} ${new Date(p.from).getUTCMinutes()}-${new Date(p.to).getUTCMinutes()}`).join(', ')}`);
	assert.deepEqual(told, ['a: whole 0-5', 'b: whole 10-15, gap 15-20, whole 20-25, waits 25-30, whole 30-39, waits 39-40']);
});

const at = (second) => new Date(second * 1000).toISOString();

test('a step that is told again takes the place of what was known of it, and old ones go', () => {
	const sample = (second, n) => ({ timestamp: at(second), n });
	const known = [sample(0, 1), sample(30, 2), sample(60, 3)];
	assert.deepEqual(merged(known, [sample(60, 4), sample(90, 5)], 60).map((s) => s.n), [2, 4, 5]);
	assert.deepEqual(merged(known, [], 60), known);
});

test('no line is drawn across the time in which nobody measured', () => {
	const { times, of } = overTime([0, 5, 10, 40].map((second) => ({ at: at(second), n: second || undefined })), (s) => s.at, 5);
	assert.deepEqual([times, of((s) => s.n)], [[0, 5, 10, 35, 40], [null, 5, 10, null, 40]]);
});

test('a change of leader is marked once, however many nodes tell of it', () => {
	const seen = (second, term, leader) => ({ app: { timestamp: at(second) }, raft: { term, leader } });
	const nodes = [{ samples: [seen(0, 2, 'a'), seen(5, 3, ''), seen(10, 3, 'b')] }, { samples: [seen(1, 2, 'a'), seen(6, 3, 'b')] }];
	assert.deepEqual(terms(terms([], nodes), nodes).map((t) => [t.at, t.label, t.changed]), [[0, 'a', false], [6, 'b', true]]);
});

test('what a node says begins with a capital, unless it begins with a name or a command', () => {
	assert.deepEqual(['upstream a is failing', 'dev-1 is unreachable', 'mcpraft status shows it', 'as.user: none', 'alpha is away'].map((text) => sentence(text, ['alpha'])),
		['Upstream a is failing', 'dev-1 is unreachable', 'mcpraft status shows it', 'as.user: none', 'alpha is away']);
});

test('a tab asks while it is seen, also one that was opened in the background', async (t) => {
	const tab = (globalThis.document = Object.assign(new EventTarget(), { baseURI: 'http://node.test/console/', hidden: true }));
	const { every } = await import('../../server/console/web/lib/data.js');
	t.mock.timers.enable({ apis: ['setTimeout'] });
	let asked = 0;
	const after = async (seconds, change) => {
		if (change) Object.assign(tab, change).dispatchEvent(new Event('visibilitychange'));
		for (let i = 0; i < seconds; i++) {
			await null; // what was asked has its answer
			t.mock.timers.tick(1000);
		}
		return asked;
	};
	const end = every(1000, () => asked++);
	assert.deepEqual([await after(3), await after(3, { hidden: false }), await after(3, { hidden: true })], [0, 4, 4]);
	end();
	assert.equal(await after(3, { hidden: false }), 4);
});

test('a summary is the first paragraph, and shows that it omits text', () => {
	assert.equal(summary('\n    Adds two\n    numbers.\n    '), 'Adds two numbers.');
	assert.equal(summary('Adds.\n\n  Args: a, b'), 'Adds. …');
	assert.equal(summary('word '.repeat(100)), `${'word '.repeat(60)}…`);
	assert.equal(summary(undefined), '');
});
