// Lets a Node.js program rename between two directories of one file system. The private root directory of a sandbox has a
// separate mount for each, so the kernel responds with EXDEV.
'use strict';

const fs = require('node:fs');
const path = require('node:path');

const renameSync = fs.renameSync;
const rename = fs.promises.rename;

/**
 * move replaces target in one step, as a rename would. It throws error unless only the sandbox has caused it.
 * @param {NodeJS.ErrnoException & {dest?: string}} error
 */
function move(error) {
	const { path: source, dest: target } = error;
	if (error.code !== 'EXDEV' || !source || !target || fs.lstatSync(source).dev !== fs.statSync(path.dirname(target)).dev) {
		throw error;
	}
	const name = `.mcpraft-${require('node:crypto').randomUUID()}`;
	const original = path.join(path.dirname(source), name);
	const copy = path.join(path.dirname(target), name);
	renameSync(source, original); // fails if the program cannot remove the source
	try {
		fs.cpSync(original, copy, { recursive: true, preserveTimestamps: true, verbatimSymlinks: true });
		renameSync(copy, target);
	} catch (failure) {
		renameSync(original, source);
		fs.rmSync(copy, { recursive: true, force: true });
		throw failure;
	}
	fs.rmSync(original, { recursive: true });
}

fs.renameSync = (source, target) => {
	try {
		renameSync(source, target);
	} catch (error) {
		move(/** @type {NodeJS.ErrnoException} */ (error));
	}
};

fs.promises.rename = (source, target) => rename(source, target).catch(move);

fs.rename = new Proxy(fs.rename, {
	apply(plain, _self, [source, target, callback]) {
		plain(source, target, (error) => {
			try {
				if (error) move(error);
			} catch (failure) {
				callback(failure);
				return;
			}
			callback(null);
		});
	},
});
