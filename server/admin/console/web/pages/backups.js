// Backups, labels and the potential data loss.
import { html } from '../lib/html.js';
import { call, can, path } from '../lib/api.js';
import { apiText } from '../lib/cluster.js';
import { useData } from '../lib/data.js';
import { bytes, clock, command, plain, relative, span, userName } from '../lib/format.js';
import { Button } from '../ui/actions.js';
import { Badge, Banner, Card, Code, Tile, Time } from '../ui/basics.js';
import { confirm } from '../ui/dialog.js';
import { Empty, Loaded, Page } from '../ui/page.js';
import { Table } from '../ui/table.js';
import { HomeBackups } from './backups-homes.js';
import { RestorePicker } from './backups-restore.js';

/** @typedef {import('../ui/actions.js').Action} Action */

const description = 'Scheduled backups and a continuous archive of changes, for point-in-time recovery.';

/** The levels of verification, starting with the most thorough. */
const levels = { drill: 'Test restore', decode: 'Checksums and records', files: 'File sizes' };

/** @type {Action} */
const createBackup = { label: 'Create backup', icon: 'plus', needs: 'backups.run', run: () => confirm({
	title: 'Create backup', button: 'Create backup', done: 'Backup created.',
	text: 'The nodes first archive the homes of stdio servers that have changed. This page lists the homes that fail.',
	fields: [{ name: 'reason', label: 'Reason', optional: true, help: 'The reason is stored with the backup.' }],
	command: ({ reason }) => command('mcpraft', 'backup', 'run', reason && '--reason', reason),
	run: ({ reason }) => call('POST', '/v1/backups', { body: { reason } }),
}) };

/** @type {Action} */
const createLabel = { label: 'Create label', icon: 'leader', needs: 'pitr.label', run: () => confirm({
	title: 'Create label', text: 'A label names the current state, so that you can restore it later.', button: 'Create label', done: 'Label created.',
	fields: [{ name: 'name', label: 'Label name', placeholder: 'before-upgrade' }],
	command: ({ name }) => command('mcpraft', 'pitr', 'label', name || 'NAME'),
	run: ({ name }) => call('POST', '/v1/pitr/labels', { body: { name } }),
}) };

/** @param {API.PITRLabel} label @returns {Action} */
const removeLabel = ({ name }) => ({ label: 'Remove', icon: 'trash', danger: true, needs: 'pitr.unlabel', run: () => confirm({
	title: `Remove label ${name}?`, text: 'You can still restore this point by its time.', button: 'Remove label', danger: true, typeName: name, done: `Label ${name} removed.`,
	command: command('mcpraft', 'pitr', 'label', name, '--remove'),
	run: () => call('DELETE', path`/v1/pitr/labels/${name}`),
}) });

/** @param {API.Backup} backup @returns {Action} */
const verifyBackup = ({ id, at }) => ({ label: 'Verify', icon: 'shield', needs: 'backups.verify', run: () => confirm({
	title: `Verify the backup from ${clock(at)}`, button: 'Verify backup', done: 'Backup verified.',
	fields: [{ name: 'level', label: 'Verification level', options: Object.entries(levels).map(([value, label]) => ({ value, label })) }],
	command: ({ level }) => command('mcpraft', 'backup', 'verify', id, '--level', level),
	run: ({ level }) => call('POST', path`/v1/backups/${id}/verify`, { body: { level } }),
}) });

/** Backups polls slowly, because each request reads the destination. */
export default function Backups() {
	const status = useData('/v1/backup/status', undefined, 30_000);
	const configured = !!status.data;
	const backups = useData(configured && can('backups.list') && '/v1/backups');
	const labels = useData(configured && can('pitr.labels') && '/v1/pitr/labels', undefined, 60_000);
	if (status.error?.code === 'precondition_failed') return html`<${Page} title="Backups" description=${description}><${Setup} /><//>`;
	return html`<${Page} title="Backups" description=${description} actions=${configured && html`<${Button} action=${createLabel} /><${Button} style="primary" action=${createBackup} />`}>
		<${Loaded} of=${status} what="the backup status">${(/** @type {API.BackupStatus} */ s) => html`
			<${Health} status=${s} />
			${s.homes && html`<${HomeBackups} homes=${s.homes} />`}
			<${RestorePicker} pitr=${s.pitr} now=${status.at} backups=${backups.data?.items ?? []} labels=${labels.data?.items ?? []} />
			${can('backups.list') && html`<${BackupList} of=${backups} destination=${s.pitr.destination} />`}
			${can('pitr.labels') && html`<${LabelList} of=${labels} />`}`}<//>
	<//>`;
}

/** Setup explains how to configure a destination. */
const Setup = () => html`<${Card}><${Empty} icon="backup" title="No backup destination yet">By default, a cluster with a destination archives every change within 10 seconds and creates a backup every 6 hours. You can restore any point in the last 7 days. Until then, users' files at stdio servers exist only on their nodes.<//><//>
	<${Card} title="Configure a destination"><div class="pad"><ol class="steps">
		<li>Add a directory, such as a network mount, or an S3 bucket to the configuration of every node. For <code>mcpraft dev</code>, pass the file with <code>--config</code>.
			<${Code} label="YAML" text=${'backup:\n  destination: {type: local, path: /backup}'} /></li>
		<li>Restart the nodes one at a time, and test the destination.<${Code} text="mcpraft backup test-destination" /></li>
	</ol></div><//>
	<div class="field"><span>Without a destination, you can save the current state to a file</span><${Code} text="mcpraft snapshot save nightly.snapshot" /></div>`;

/** @param {{status: API.BackupStatus}} props */
function Health({ status: { pitr, drilled, verified, homes, next_backup: nextBackup, next_verify: nextVerify } }) {
	const lag = pitr.lag_seconds;
	const exact = (/** @type {string | undefined} */ at) => html`<${Time} at=${at} />`;
	return html`${!pitr.enabled && html`<${Banner} tone="warn" title="Continuous archiving is disabled.">A restore loses all changes since the last backup.<//>`}
		${pitr.problem && html`<${Banner} tone="bad" title="Backups need attention.">${apiText(pitr.problem)}<//>`}
		${pitr.gaps?.map((gap) => html`<${Banner} tone="bad" title="The archive has a gap.">${apiText(gap.text)}<//>`)}
		<div class="tiles">
			<${Tile} title="Changes at risk" value=${pitr.problem ? 'Unknown' : lag > 0 ? span(Math.max(1000, lag * 1000)) : pitr.enabled ? 'None' : '–'}>If all nodes were lost now${homes && ', apart from users\' files'}. Backups omit the audit events of calls.<//>
			<${Tile} title="Last backup" value=${exact(pitr.backup_at)}>${nextBackup ? html`Next ${exact(nextBackup)}` : 'None scheduled'}<//>
			<${Tile} title="Last verification" value=${exact(verified?.at)}>${verified ? levels[verified.level] : 'Not verified yet'}${nextVerify && html`, next ${exact(nextVerify)}`}<//>
			<${Tile} title="Restore time" value=${!drilled ? '–' : drilled.took_ms < 1000 ? '< 1 s' : span(drilled.took_ms)}>${drilled ? `Excludes downloads, tested ${relative(drilled.at)}` : 'No test restore yet'}<//>
		</div>`;
}

/** @param {{backup: API.Backup}} props */
function Verification({ backup: { damage, checked } }) {
	const problem = damage || checked?.problem;
	if (problem) return html`<${Badge} tone="bad">${damage ? 'Damaged' : 'Failed'}<//><small>${apiText(problem)}</small>`;
	return checked ? html`<${Badge} tone="ok">Verified<//><small>${levels[checked.level]}, <${Time} at=${checked.at} /></small>` : html`<${Badge} tone="off">Not verified<//>`;
}

/** @param {{of: import('../lib/data.js').Data<{items: API.Backup[]}>, destination: string}} props */
const BackupList = ({ of, destination }) => html`<${Card} title="Backups" footer=${html`<small class="grow text">Destination: ${plain(destination)}</small><code class="muted wide">mcpraft backup status</code>`}>
	<${Loaded} of=${of} what="backups" inCard>${({ items }) => (!items.length ? html`<${Empty} icon="backup" title="No backups yet" command="mcpraft backup run">The cluster creates backups on a schedule.<//>`
		: html`<${Table} label="Backups" limit=${10} items=${items.toReversed()} id=${(b) => b.id} actions=${(b) => [verifyBackup(b)]} columns=${[
			{ title: 'Backup', style: 'text', cell: (b) => html`<b><time datetime=${b.at}>${clock(b.at)}</time></b><small>${plain(b.reason)}</small>` },
			{ title: 'Verification', style: 'text', cell: (b) => html`<${Verification} backup=${b} />` },
			{ title: 'Size', style: 'num wide', cell: (b) => bytes(b.stored_bytes) },
			{ title: 'Encrypted', style: 'wide', cell: (b) => (b.cipher === 'none' ? 'No' : 'Yes') },
			{ title: 'Retention', style: 'wide text', cell: (b) => (b.hold ? html`On hold<small>${plain(b.hold.reason)}</small>` : 'Retention policy') },
		]} />`)}<//><//>`;

/** @param {{of: import('../lib/data.js').Data<{items: API.PITRLabel[]}>}} props */
const LabelList = ({ of }) => html`<${Card} title="Labels">
	<${Loaded} of=${of} what="labels" inCard>${({ items }) => (!items.length ? html`<${Empty} title="No labels yet" command="mcpraft pitr label before-upgrade">Create a label before an upgrade or a large change.<//>`
		: html`<${Table} label="Labels" items=${items} id=${(l) => l.name} actions=${(l) => [removeLabel(l)]} columns=${[
			{ title: 'Name', style: 'text', cell: (l) => html`<b>${plain(l.name)}</b>` },
			{ title: 'Status', cell: (l) => (l.archived ? html`<${Badge} tone="ok">Archived<//>` : html`<${Badge} tone="info" icon="clock">Pending<//>`) },
			{ title: 'Created by', style: 'wide', cell: (l) => userName(l.by) || '–' },
			{ title: 'Created', style: 'num wide', cell: (l) => html`<${Time} at=${l.at} />` },
		]} />`)}<//><//>`;
