// @ts-check
/** All consumer groups. */
import { html, nothing } from './view.js';
import { path } from './api.js';
import { app } from './state.js';
import { count, duration, exact, moment, names } from './format.js';
import { mark, spark } from './charts.js';
import { listPage } from './lists.js';
import { trends } from './throughput.js';

/** A group is behind if its first unread record is older. */
export const BEHIND_MS = 60000;
/** Older values show their age. */
export const CURRENT_MS = 10000;

/** @typedef {{lagMs?: number | null, measuredAt: number, isOutdated: boolean}} Measured */

/** The last value of a group whose coordinator does not respond proves nothing. @param {Measured} group */
export const isBehind = group => !group.isOutdated && (group.lagMs ?? 0) > BEHIND_MS;

/** The lag of a group, with the age of the value if it is old. @param {Measured} group */
export function lagCell(group, classes = '') {
  const age = Math.max(0, (app.overview?.time ?? 0) - group.measuredAt);
  const isOld = group.isOutdated || age > CURRENT_MS;
  const title = isOld
    ? `Measured at ${moment(group.measuredAt)}${group.isOutdated ? '; the coordinator does not respond' : ''}`
    : nothing;
  return html`<td class=${`num ${isBehind(group) ? 't-warn' : isOld ? 'faint' : ''} ${classes}`} title=${title}>
    ${group.lagMs == null ? 'unknown' : group.lagMs ? duration(group.lagMs) : '0 s'}${
      isOld ? html`<small class="age"> (${duration(age)} ago)</small>` : nothing
    }
  </td>`;
}

/** @param {{total: number, behind: number, outdated: number}} groups */
function headline({ total, behind, outdated }) {
  if (behind) return `${count(behind, 'consumer group')} ${behind === 1 ? 'is' : 'are'} more than a minute behind.`;
  if (outdated) return `The lag of ${count(outdated, 'consumer group')} is not up to date.`;
  return total ? 'No consumer group is more than a minute behind.' : 'There are no consumer groups yet.';
}

export function groupsPage() {
  /** @type {any[]} */ let first = [];
  const lag = trends('group', () => first.map(it => it.groupId));
  return listPage({
    title: 'Consumer groups',
    section: '/groups',
    url: '/api/v1/lists/groups',
    dmq: 'dmq group list',
    noun: 'group',
    sort: 'lag',
    columns: [
      { name: 'Name', sort: 'name' },
      { name: 'Lag', sort: 'lag', number: true },
      { name: 'Records', sort: '', number: true },
      { name: 'Last 15 minutes', sort: '', isTrend: true },
      { name: 'Members', sort: 'members', number: true, wide: true },
      { name: 'Type', sort: '', wide: true },
      { name: 'State', sort: '', wide: true },
      { name: 'Topics', sort: '', wide: true },
      { name: 'Coordinator', sort: '', number: true, wide: true },
    ],
    headline: ({ groups }) => headline(groups),
    note: ({ groups: { outdated } }) =>
      outdated
        ? html`<span class="t-warn">The coordinator of ${count(outdated, 'group')} does not respond.</span>`
        : 'The lag is the age of the first unread record.',
    loadDetails(rows) {
      first = rows;
      lag.refresh();
    },
    key: group => group.groupId,
    row: (/** @type {any} */ group) =>
      html`<tr>
        <td class="cut name">
          <span class="say"
            >${group.isOutdated ? mark('off') : isBehind(group) || group.state === 'NotReady' ? mark('warn') : nothing}<a
              data-row
              href=${path`/groups/${group.groupId}`}
              >${group.groupId}</a
            ></span
          >
        </td>
        ${lagCell(group)}
        <td class="num dim">${exact(group.lag)}</td>
        <td class="trend wide">${spark(lag.of(group.groupId), isBehind(group))}</td>
        <td class="num dim wide">${exact(group.members)}</td>
        <td class="dim wide">${group.groupType}</td>
        <td class="dim wide">${group.state}</td>
        <td class="cut dim wide">${names((group.topics ?? []).map((/** @type {any} */ it) => it.topic))}</td>
        <td class="num dim wide"><a href=${`/brokers/${group.coordinatorId}`}>${group.coordinatorId}</a></td>
      </tr>`,
    empty: () =>
      html`<p class="dim">
          Consumers with the same group id share the partitions of a topic. The group appears here when its first
          consumer connects.
        </p>
        <pre class="command">dmq consume orders --group billing --follow</pre>`,
  });
}
