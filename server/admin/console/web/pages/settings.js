// The Settings page: sessions, the audit log, the cache, and the objects that files manage.
import { html } from '../lib/html.js';
import { can } from '../lib/api.js';
import { useData } from '../lib/data.js';
import { bytes, duration, number, plain, plural, sentence } from '../lib/format.js';
import { editAction, exportAction, Owner, ownerOf } from '../kinds/actions.js';
import { Button } from '../ui/actions.js';
import { Card, Facts, Time } from '../ui/basics.js';
import { Empty, Loaded, Page } from '../ui/page.js';
import { Table } from '../ui/table.js';
import { CacheStatistics } from './server-cache.js';

export default function Settings() {
	return html`<${Page} title="Settings" description="Settings that apply to the whole cluster. Each node also has a configuration file." actions=${html`<${Button} action=${exportAction()} />`}>
		<div class="cols even">
			${can('sessions.settings') && html`<${Singleton} kind="sessions" title="Sessions" edit="Edit session settings" facts=${(/** @type {API.SessionSettings} */ s) => [
				['Idle timeout', duration(s.ttl)], ['Maximum', number(s.max_total)], ['Per user', number(s.max_per_principal)], ['Storage', sentence(s.backend ?? 'replicated')],
				['Cleanup', `Every ${duration(s.cleanup_interval)}`], ['Ended sessions', `Retained for ${duration(s.tombstone_ttl)}`],
			]} />`}
			${can('audit.settings') && html`<${Singleton} kind="audit" title="Audit log" edit="Edit audit settings" facts=${(/** @type {API.AuditState} */ s) => [
				['Records', s.calls ? 'Requests and changes' : 'Only changes'], ['Rules', number(s.rules?.length ?? 0)], ['Retention', duration(s.keep_for)],
				['Size limit', `${bytes(s.keep_bytes)} per node`], ['When full', s.when_full === 'drop' ? 'Drops events' : 'Rejects requests'],
				['Usage history', sentence(s.usage ?? (s.calls ? 'users' : 'totals'))],
			]} />`}
		</div>
		${can('cache.status') && html`<${CacheStatistics} />`}${can('config.owners') && html`<${ManagedObjects} />`}
	<//>`;
}

/** @param {{kind: string, title: string, edit: string, facts: (settings: any) => [string, any][]}} props */
const Singleton = ({ kind, title, edit, facts }) => html`<${Card} title=${title} aside=${html`${ownerOf(kind) && html`<${Owner} of=${ownerOf(kind)} />`}<${Button} action=${editAction(kind, '', edit)} />`}>
	<${Loaded} of=${useData(`/v1/settings/${kind}`)} what="settings" inCard>${(settings) => html`<${Facts} of=${facts(settings)} />`}<//><//>`;

function ManagedObjects() {
	const owners = useData('/v1/owners', undefined, 15_000);
	const applied = owners.data?.directory_applied;
	return html`<${Card} title="Managed by files" aside=${applied && html`<small>State directory applied <${Time} at=${applied} /></small>`}>
		<${Loaded} of=${owners} what="owners" inCard>${(/** @type {API.Owners} */ { objects }) => (!objects.length
			? html`<${Empty} title="No managed objects" command="mcpraft apply -f cluster.yaml --owner platform --adopt">Export the configuration and apply it to manage it from Git.<//>`
			: html`<${Table} label="Managed objects" items=${objects.toSorted((a, b) => Number(!a.drift_at) - Number(!b.drift_at))} id=${(o) => `${o.kind}/${o.name}`} limit=${20} columns=${[
				{ title: 'Object', style: 'text', cell: (o) => html`<span class="muted">${o.kind}</span> <b>${plain(o.name)}</b>` }, { title: 'Owner', cell: (o) => html`<${Owner} of=${o} />` },
			]} /><footer><small class="grow">${plural(objects.length, 'object')}, ${number(objects.filter((o) => o.drift_at).length)} drifted</small><code class="muted wide">mcpraft owners</code></footer>`)}<//>
	<//>`;
}
