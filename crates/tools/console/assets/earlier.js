// @ts-check
/** The pages of topics, groups and brokers at an earlier time. */
import { html, nothing } from './view.js';
import { call, path, query } from './api.js';
import { app, read, resource } from './state.js';
import { capital, count, duration, exact, moment, shell, utc } from './format.js';
import { mark, timeline } from './charts.js';
import { BEHIND_MS } from './groups.js';
import { momentForm } from './timeline.js';
import { defects, partitionTable } from './topic.js';

const ROWS = 100;
/** The number of groups in the list. Each one needs a request. */
const GROUPS_MAX = 30;
/** While no page is open, the console reads the lag only once per minute. */
const LAG_AGE_MS_MAX = 90000;

/** The headline, and the content below it. @typedef {(filter: string) => [string, unknown]} Content */

/**
 * The last value of a trend before a time.
 * @param {{from: number, step: number, values: (number | null)[]}} trend
 * @param {number} at
 */
export const valueAt = ({ from, step, values }, at) =>
  values.findLast((value, i) => value != null && from + i * step <= at && from + i * step >= at - LAG_AGE_MS_MAX);

/** @param {{offline: number, lacking: number}} found */
const defectText = ({ offline, lacking }) =>
  offline
    ? `${count(offline, 'partition')} had no leader`
    : lacking
      ? `replicas were missing in ${count(lacking, 'partition')}`
      : 'all replicas were in sync';

/**
 * Topics with problems come first.
 * @param {any} image
 * @param {string | undefined} name
 * @param {number} at
 * @returns {Content}
 */
function topicsThen({ topics }, name, at) {
  if (name) {
    const topic = topics.find((/** @type {any} */ it) => it.topicName === name);
    return () =>
      !topic
        ? [`there was no topic ${name}`, nothing]
        : [
            `${name} had ${count(topic.partitions.length, 'partition')}, and ${defectText(defects(topic.partitions))}`,
            html`<section>${partitionTable(topic.partitions, query({ at }))}</section>
              <section>
                <h2>Own settings</h2>
                ${
                  Object.keys(topic.configs).length
                    ? html`<table class="pairs">
                        <tbody>
                          ${Object.entries(topic.configs).map(
                            ([setting, value]) =>
                              html`<tr>
                                <th scope="row"><code>${setting}</code></th>
                                <td><code>${value}</code></td>
                              </tr>`,
                          )}
                        </tbody>
                      </table>`
                    : html`<p class="dim">The topic used the settings of the brokers.</p>`
                }
              </section>`,
          ];
  }
  /** @type {{topicName: string, size: number, offline: number, lacking: number}[]} */
  const all = topics.map((/** @type {any} */ it) => ({
    topicName: it.topicName,
    size: it.partitions.length,
    ...defects(it.partitions),
  }));
  all.sort((a, b) => b.offline - a.offline || b.lacking - a.lacking);
  const text = defectText(defects(topics.flatMap((/** @type {any} */ it) => it.partitions)));
  return filter => {
    const rows = filter ? all.filter(it => it.topicName.toLowerCase().includes(filter)) : all;
    return [
      text,
      html`<table>
          <thead>
            <tr>
              <th>Name</th>
              <th class="num">Partitions</th>
              <th class="wide">Replicas</th>
            </tr>
          </thead>
          <tbody>
            ${rows.slice(0, ROWS).map(
              it =>
                html`<tr>
                  <td class="cut">
                    <span class="say"
                      >${it.offline ? mark('bad') : it.lacking ? mark('warn') : nothing}<a
                        data-row
                        href=${path`/topics/${it.topicName}?at=${at}`}
                        >${it.topicName}</a
                      ></span
                    >
                  </td>
                  <td class="num">${exact(it.size)}</td>
                  <td class="dim wide">${defectText(it)}</td>
                </tr>`,
            )}
          </tbody>
        </table>
        ${rows.length > ROWS ? html`<p class="faint">and ${exact(rows.length - ROWS)} more</p>` : nothing}`,
    ];
  };
}

/** @param {any} image @param {string | undefined} id @param {number} at @returns {Content} */
function brokersThen(image, id, at) {
  /** @type {any[]} */ const brokers = image.brokers;
  const own = brokers.find(it => String(it.brokerId) === id);
  const online = brokers.filter(it => it.status === 'ONLINE').length;
  return () => [
    !id
      ? `${online} of ${count(brokers.length, 'broker')} were online`
      : own
        ? `broker ${id} was ${own.status}`
        : `there was no broker ${id}`,
    html`<table>
      <thead>
        <tr>
          <th>Broker</th>
          <th>Status</th>
          <th class="num">Led</th>
          <th class="num">Replicas</th>
        </tr>
      </thead>
      <tbody>
        ${brokers.map(
          it =>
            html`<tr class=${it === own ? 'sel' : ''}>
              <td>
                <a data-row href=${`/brokers/${it.brokerId}?at=${at}`}><b>${it.brokerId}</b></a>
              </td>
              <td><span class="say">${mark(it.status === 'ONLINE' ? 'ok' : 'bad')}${it.status}</span></td>
              <td class="num">${exact(it.leaderPartitions)}</td>
              <td class="num">${exact(it.replicaPartitions)}</td>
            </tr>`,
        )}
      </tbody>
    </table>`,
  ];
}

/**
 * Only the console knows the earlier lag.
 * @param {string | undefined} name
 * @param {number} at
 * @returns {Promise<Content>}
 */
async function groupsThen(name, at) {
  const lagOf = (/** @type {string} */ group) => call(`/api/v1/series${query({ group })}`);
  const note = html`<p class="dim">The console keeps the lag of the last hour, but no earlier members or offsets.</p>`;
  if (name) {
    const trend = await lagOf(name);
    const lag = valueAt(trend, at);
    const choose = (/** @type {number} */ time) => app.go(path`/groups/${name}?at=${Math.round(time)}`);
    return () => [
      lag == null ? `the lag of ${name} was not recorded` : `${name} was ${duration(lag)} behind`,
      html`${
        trend.values.length > 1
          ? timeline({ ...trend, first: trend.values, label: 'Lag', format: duration, markers: [], choose, cursor: at })
          : nothing
      }${note}`,
    ];
  }
  const { rows, total } = await call(
    `/api/v1/lists/groups${query({ sort: 'lag', descending: true, limit: GROUPS_MAX })}`,
  );
  /** @type {{groupId: string, lag: number}[]} */
  const groups = await Promise.all(
    rows.map(async (/** @type {any} */ { groupId }) => ({ groupId, lag: valueAt(await lagOf(groupId), at) ?? -1 })),
  );
  const [worst] = groups.sort((a, b) => b.lag - a.lag);
  return () => [
    worst?.lag >= 0 ? `the highest lag was ${duration(worst.lag)}, in ${worst.groupId}` : 'no lag was recorded',
    html`<table>
        <thead>
          <tr>
            <th>Name</th>
            <th class="num">Lag</th>
          </tr>
        </thead>
        <tbody>
          ${groups.map(
            ({ groupId, lag }) =>
              html`<tr>
                <td class="cut"><a data-row href=${path`/groups/${groupId}?at=${at}`}>${groupId}</a></td>
                <td class=${lag > BEHIND_MS ? 'num t-warn' : 'num'}>${lag < 0 ? 'unknown' : duration(lag)}</td>
              </tr>`,
          )}
        </tbody>
      </table>
      ${total > rows.length ? html`<p class="dim">${count(total - rows.length, 'other group')} not checked.</p>` : nothing}${note}`,
  ];
}

/**
 * @param {string} section `topics`, `groups` or `brokers`
 * @param {string | undefined} name
 * @param {number} at
 * @returns {import('./state.js').Page}
 */
export function earlierPage(section, name, at) {
  const url = `/api/v1/metadata/cluster${query({ at })}`;
  const live = name ? path`/${section}/${name}` : `/${section}`;
  const content = resource(async () =>
    section === 'groups'
      ? groupsThen(name, at)
      : (section === 'topics' ? topicsThen : brokersThen)(await call(url), name, at),
  );
  let filter = '';
  return {
    title: name || capital(section),
    section: `/${section}`,
    parent: name && `/${section}`,
    moment: () => at,
    // The past does not change.
    refresh: async () => {
      if (!content.data) await content.refresh();
    },
    command: () =>
      section === 'groups'
        ? read(`/api/v1/series${query({ group: name || 'NAME' })}`, 'dmq group list')
        : read(url, `dmq metadata show --at ${shell(utc(at))}`),
    view() {
      const [text, body] = content.data?.(filter) ?? [];
      return html`<section class="answer">
          <div class="acts">${momentForm(live)}<a class="button main" href=${live}>Back to live</a></div>
          <h1>At ${moment(at)}${text ? `, ${text}.` : ''}</h1>
          ${text ? nothing : html`<p role="status">${content.error?.message ?? 'Loading…'}</p>`}
        </section>
        ${
          section === 'topics' && !name
            ? html`<label class="filter"
                ><span class="hidden">Filter by name</span
                ><input
                  data-filter
                  type="search"
                  placeholder="Filter by name"
                  spellcheck="false"
                  @input=${(/** @type {any} */ event) => {
                    filter = event.target.value.toLowerCase();
                    app.update();
                  }}
              /></label>`
            : nothing
        }${body}`;
    },
  };
}
