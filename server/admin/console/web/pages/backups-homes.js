// The data that the homes of stdio servers would lose now.
import { html } from '../lib/html.js';
import { apiText } from '../lib/cluster.js';
import { number, plain, plural } from '../lib/format.js';
import { Banner, Tile, Time } from '../ui/basics.js';

/** @param {{homes: API.HomeBackups}} props */
export function HomeBackups({ homes }) {
	const total = homes.current + homes.changed + homes.no_archive + homes.unknown;
	return html`${homes.problems?.map((problem) => html`<${HomeProblem} problem=${problem} />`)}
		${homes.outside_paths && html`<${OutsidePaths} servers=${homes.outside_paths} />`}
		${total > 0 && html`<${Counts} homes=${homes} total=${total} />`}`;
}

/** @param {{problem: API.Problem}} props */
function HomeProblem({ problem }) {
	return html`<${Banner} tone="warn" title="Users' files are not backed up.">${apiText(problem.text)}. ${apiText(problem.next_step ?? '')}<//>`;
}

/** @param {{servers: string[]}} props */
function OutsidePaths({ servers }) {
	return html`<${Banner} tone="info" title="Paths outside the homes are not backed up.">Back up the paths on the Files tab of ${plain(servers.join(', '))} yourself.<//>`;
}

/** @param {{homes: API.HomeBackups, total: number}} props */
function Counts({ homes, total }) {
	const changed = homes.changed_since ? html`Oldest archive <${Time} at=${homes.changed_since} />` : 'Changed since their archives';
	let unknown = 'Not checked by their nodes';
	if (homes.unknown_nodes) {
		unknown = `Not checked by ${plain(homes.unknown_nodes.join(', '))}`;
	}
	return html`<div class="tiles">
		<${Tile} title="Homes backed up" value=${number(homes.current)}>Of ${plural(total, 'home')} of stdio servers<//>
		<${Tile} title="Homes with changes at risk" value=${number(homes.changed)}>${changed}<//>
		<${Tile} title="Homes without an archive" value=${number(homes.no_archive)}>Such a home is lost with its node<//>
		<${Tile} title="Unknown homes" value=${number(homes.unknown)}>${unknown}<//>
	</div>`;
}
