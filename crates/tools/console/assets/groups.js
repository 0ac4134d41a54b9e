// @ts-check
/** All consumer groups. */
import { html, nothing } from './view.js';
import { path } from './api.js';
import { count, duration, exact } from './format.js';
import { mark } from './charts.js';
import { listPage } from './lists.js';

/** A group is behind if its first unread record is older. */
export const BEHIND_MS = 60000;

export const groupsPage = () => listPage({
  title: 'Consumer groups', section: '/groups', url: '/api/v1/lists/groups', dmq: 'dmq group list', noun: 'group', sort: 'lag',
  columns: [
    { name: 'Name', sort: 'name' }, { name: 'Lag', sort: 'lag', number: true }, { name: 'Records', sort: '', number: true },
    { name: 'Members', sort: 'members', number: true, wide: true }, { name: 'State', sort: '', wide: true },
  ],
  headline: ({ groups: { total, behind } }) => (behind ? `${count(behind, 'consumer group')} ${behind === 1 ? 'is' : 'are'} more than a minute behind.`
    : total ? 'No consumer group is more than a minute behind.' : 'There are no consumer groups yet.'),
  key: group => group.groupId,
  row: (/** @type {any} */ group) => html`<tr><td class="cut"><span class="say">${group.lagMs > BEHIND_MS ? mark('warn') : nothing}<a data-row href=${path`/groups/${group.groupId}`}>${group.groupId}</a></span></td>
    <td class=${group.lagMs > BEHIND_MS ? 'num t-warn' : 'num'}>${group.lagMs == null ? 'unknown' : duration(group.lagMs)}</td><td class="num">${exact(group.lag)}</td>
    <td class="num dim wide">${exact(group.members)}</td><td class="dim wide">${group.state}</td></tr>`,
  empty: () => html`<p class="dim">Consumers with the same group id share the partitions of a topic. The group appears here when its first consumer connects.</p>
    <pre class="command">dmq consume orders --group billing --follow</pre>`,
});
