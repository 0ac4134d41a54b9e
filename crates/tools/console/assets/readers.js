// @ts-check
/** The consumer groups that read a topic. */
import { html, nothing } from './view.js';
import { call, path, query } from './api.js';
import { count, duration, exact, ranges } from './format.js';
import { mark } from './charts.js';
import { BEHIND_MS } from './groups.js';

/** The number of groups that are asked for their topics. */
const GROUPS_MAX = 50;
/** The list names at most this many topics of a group. */
const TOPICS_MAX = 100;

/** Those with the largest lag come first. @param {...string} wanted One or more topics. */
export async function readersOf(...wanted) {
  const { rows, total } = await call(
    `/api/v1/lists/groups${query({ sort: 'lag', descending: true, limit: GROUPS_MAX })}`,
  );
  const mayRead = (/** @type {any} */ { topics = [] }) =>
    !topics.length || topics.length >= TOPICS_MAX || topics.some((/** @type {any} */ it) => wanted.includes(it.topic));
  const candidates = rows.filter(mayRead);
  // A coordinator that hangs would delay the others.
  const answers = await Promise.allSettled(
    candidates
      .filter((/** @type {any} */ it) => !it.isOutdated)
      .map((/** @type {any} */ it) => call(path`/api/v1/groups/${it.groupId}`)),
  );
  const known = answers.flatMap(answer => (answer.status === 'fulfilled' ? [answer.value] : []));
  const groups = known.map(group => ({
    ...group,
    offsets: group.offsets.filter((/** @type {any} */ it) => wanted.includes(it.topic)),
  }));
  return {
    groups: groups.filter(group => group.offsets.length),
    unknown: total - rows.length + candidates.length - known.length,
  };
}

/** @param {{groups: any[], unknown: number}} readers */
export const readerTable = ({ groups, unknown }) =>
  html`${
    groups.length
      ? html`<table>
          <thead>
            <tr>
              <th>Group</th>
              <th class="num">Lag</th>
              <th class="num">Records</th>
              <th class="num wide">Members</th>
              <th class="wide">Partitions</th>
            </tr>
          </thead>
          <tbody>
            ${groups.map(({ groupId, members, offsets, explanation }) => {
              const known = offsets.filter((/** @type {any} */ it) => it.lagMs != null);
              const lag = known.length ? Math.max(...known.map((/** @type {any} */ it) => it.lagMs)) : null;
              return html`<tr title=${explanation?.text ?? nothing}>
                <td class="cut">
                  <span class="say"
                    >${(lag ?? 0) > BEHIND_MS ? mark('warn') : nothing}<a data-row href=${path`/groups/${groupId}`}
                      >${groupId}</a
                    ></span
                  >
                </td>
                <td class="num">${lag == null ? 'unknown' : duration(lag)}</td>
                <td class="num">
                  ${exact(offsets.reduce((/** @type {number} */ sum, /** @type {any} */ it) => sum + (it.lag ?? 0), 0))}
                </td>
                <td class="num dim wide">${exact(members.length)}</td>
                <td class="dim wide">${ranges(offsets.map((/** @type {any} */ it) => it.partition))}</td>
              </tr>`;
            })}
          </tbody>
        </table>`
      : html`<p class="dim">No consumer group reads this topic.</p>`
  }
  ${unknown > 0 ? html`<p class="dim">${count(unknown, 'other group')} not checked.</p>` : nothing}`;
