// What of the console can be checked without a browser: its types, against the description of the admin API, and
// that the modules of others are what their packages have.
import { spawnSync } from 'node:child_process';
import { createRequire } from 'node:module';
import fs from 'node:fs';
import path from 'node:path';
import './types.mjs';

const here = import.meta.dirname;
const require = createRequire(import.meta.url);
const vendor = path.join(here, '../../../../server/admin/console/web/vendor');
let failed = false;
const fail = (text) => {
	failed = true;
	console.error(text);
};

const tsc = spawnSync(process.execPath, [require.resolve('typescript/bin/tsc'), '-p', here, '--pretty', 'false'], { encoding: 'utf8' });
const ours = tsc.stdout.split(/\n(?=\S)/).filter((line) => line.trim() && !line.includes('/vendor/'));
if (ours.length) fail(ours.join('\n'));

// As vendor/README.md says: each file with its package's, and what was changed.
const packaged = (name) => fs.readFileSync(path.join(here, 'node_modules', name), 'utf8');
const withoutMap = (text) => text.replace(/^\/\/# sourceMappingURL.*\n?/m, '');
for (const [file, want] of Object.entries({
	'preact.js': withoutMap(packaged('preact/dist/preact.mjs')),
	'hooks.js': withoutMap(packaged('preact/hooks/dist/hooks.mjs')).replace('from"preact"', 'from"./preact.js"'),
	'htm.js': packaged('htm/dist/htm.mjs'),
	'uplot.js': packaged('uplot/dist/uPlot.iife.min.js'),
	'uplot.css': packaged('uplot/dist/uPlot.min.css'),
})) {
	if (fs.readFileSync(path.join(vendor, file), 'utf8') !== want) fail(`server/admin/console/web/vendor/${file} is not what its package has`);
}

/** @type {Set<string>} */
const visited = new Set();
/** checkCycles follows static, dynamic and type imports. @param {string} file @param {string[]} importers */
function checkCycles(file, importers) {
	if (importers.includes(file)) fail(`import cycle: ${[...importers.slice(importers.indexOf(file)), file].map((f) => path.relative(web, f)).join(' -> ')}`);
	if (visited.has(file)) return;
	visited.add(file);
	for (const [, name] of fs.readFileSync(file, 'utf8').matchAll(/(?:from |import\()'(\.[^']+\.js)'/g)) checkCycles(path.join(file, '..', name), [...importers, file]);
}
const web = path.dirname(vendor);
for (const name of fs.readdirSync(web, { recursive: true })) if (name.endsWith('.js')) checkCycles(path.join(web, name), []);

process.exit(failed ? 1 : 0);
