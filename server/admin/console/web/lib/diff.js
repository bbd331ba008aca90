// The difference between two texts, word by word.

const maxCells = 4_000_000; // of the comparison table; beyond it, everything between the first and the last change counts as changed

/** @typedef {{change: '' | 'del' | 'ins', text: string}} Run */

/** diff returns the unchanged, removed and added runs of text, in order. @param {string} before @param {string} after @returns {Run[]} */
export function diff(before, after) {
	const [a, b] = [before, after].map((text) => text.match(/\s+|\w+|[^]/gu) ?? []);
	let [start, n, m] = [0, a.length, b.length];
	while (start < Math.min(n, m) && a[start] === b[start]) start++;
	while (start < Math.min(n, m) && a[n - 1] === b[m - 1]) [n, m] = [n - 1, m - 1];

	// common[i - start][j - start] is the length of the longest common subsequence of the words from i and from j.
	const compared = (n - start) * (m - start) <= maxCells;
	const common = compared ? Array.from({ length: n - start + 1 }, () => new Uint16Array(m - start + 1)) : [];
	const at = (/** @type {number} */ i, /** @type {number} */ j) => common[i - start]?.[j - start] ?? 0;
	for (let i = n - 1; compared && i >= start; i--) {
		for (let j = m - 1; j >= start; j--) common[i - start][j - start] = a[i] === b[j] ? at(i + 1, j + 1) + 1 : Math.max(at(i + 1, j), at(i, j + 1));
	}

	/** @type {Run[]} */
	const runs = [{ change: '', text: a.slice(0, start).join('') }];
	const add = (/** @type {Run['change']} */ change, /** @type {string} */ text) => (runs.at(-1).change === change ? (runs.at(-1).text += text) : runs.push({ change, text }));
	for (let i = start, j = start; i < n || j < m;) {
		if (compared && i < n && j < m && a[i] === b[j]) add('', (j++, a[i++]));
		else if (j === m || (i < n && at(i + 1, j) >= at(i, j + 1))) add('del', a[i++]);
		else add('ins', b[j++]);
	}
	add('', a.slice(n).join(''));
	return runs;
}
