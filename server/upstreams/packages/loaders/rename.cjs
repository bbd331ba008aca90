// Lets a Node.js program rename a file between two directories of one file system. The private root directory of a sandbox has a
// separate mount for each, so the kernel responds with EXDEV.
'use strict';

const fs = require('node:fs');
const path = require('node:path');

const renameSync = fs.renameSync;
const rename = fs.promises.rename;

/**
 * isOpen reports whether a process or one of its descendants has a file open. It throws if that is unknown.
 * @param {fs.Stats} file
 * @param {string} pid
 * @returns {boolean}
 */
function isOpen(file, pid) {
	const isFile = (/** @type {string} */ fd) => {
		const open = fs.statSync(`/proc/${pid}/fd/${fd}`, { throwIfNoEntry: false });
		return open?.ino === file.ino && open.dev === file.dev;
	};
	const childrenOf = (/** @type {string} */ task) => fs.readFileSync(`/proc/${pid}/task/${task}/children`, 'utf8').match(/\d+/g) ?? [];
	const children = fs.readdirSync(`/proc/${pid}/task`).flatMap(childrenOf);
	return fs.readdirSync(`/proc/${pid}/fd`).some(isFile) || children.some((child) => isOpen(file, child));
}

/**
 * canCopy reports whether a copy of source equals a rename. Later writes to an open file would miss the copy.
 * @param {string} source
 * @param {string} target
 * @returns {boolean}
 */
function canCopy(source, target) {
	try {
		const file = fs.lstatSync(source);
		return file.isFile() && file.dev === fs.statSync(path.dirname(target)).dev && !isOpen(file, 'self');
	} catch {
		return false;
	}
}

/**
 * move replaces the target of a failed rename in one step, or throws its error.
 * @param {NodeJS.ErrnoException & {dest?: string}} error
 */
function move(error) {
	const { path: source, dest: target } = error;
	if (error.code !== 'EXDEV' || !source || !target || !canCopy(source, target)) {
		throw error;
	}
	const name = `.mcpraft-${require('node:crypto').randomUUID()}`;
	const original = path.join(path.dirname(source), name);
	const copy = path.join(path.dirname(target), name);
	renameSync(source, original); // fails if the program cannot remove the source
	try {
		fs.cpSync(original, copy, { preserveTimestamps: true });
		flush(copy);
		renameSync(copy, target);
	} catch (failure) {
		renameSync(original, source);
		fs.rmSync(copy, { force: true });
		throw failure;
	}
	fs.rmSync(original);
}

/** flush does for a copy what a careful program has done for its source. @param {string} file */
function flush(file) {
	const fd = fs.openSync(file);
	try {
		fs.fsyncSync(fd);
	} finally {
		fs.closeSync(fd);
	}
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
