// Types for the console's modules, made from the description of the admin API: API.ClusterStatus is the schema
// of that name. Run by `make console`, before tsc.
import fs from 'node:fs';
import openapi, { astToString } from 'openapi-typescript';

const here = new URL('.', import.meta.url);
const described = new URL('../../../../docs/api/openapi.yaml', here);
const text = astToString(await openapi(described));
const names = [...text.matchAll(/^        (\w+): /gm)].map((m) => m[1]);
const schemas = text.slice(text.indexOf('    schemas: {'), text.indexOf('\n    responses: {'));
const own = names.filter((n) => schemas.includes(`\n        ${n}: `));
fs.mkdirSync(new URL('types/', here), { recursive: true });
fs.writeFileSync(new URL('types/openapi.ts', here), text);
fs.writeFileSync(new URL('types/api.d.ts', here),
	`type Schemas = import('./openapi.js').components['schemas'];\ndeclare namespace API {\n${[...new Set(own)].map((n) => `\texport type ${n} = Schemas['${n}'];`).join('\n')}\n}\n`);
