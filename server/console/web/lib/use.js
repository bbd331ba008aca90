// How much a tool or a server was used in the last minute, as columns of a table.
import { number, took } from './words.js';

/** @param {(item: any) => API.UseNumbers | undefined} of undefined: it was not called */
export const columnsOfUse = (of) => [
	{ title: 'Calls/min', number: true, cell: (item) => number(of(item)?.calls ?? 0) },
	{ title: 'Errors/min', number: true, cell: (item) => number(of(item)?.errors ?? 0) },
	{ title: '99 % within', number: true, cell: (item) => took(of(item)?.p99_ms) },
];
