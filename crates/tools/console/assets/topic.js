// @ts-check
/** One topic: records, partitions, groups, settings and history. */
import { html, nothing } from './view.js';
import { call, path, query } from './api.js';
import { openForm, read, resource } from './state.js';
import { bytes, count, duration, exact, short, shell, time, utc } from './format.js';
import { heading, mark } from './charts.js';
import { addPartitions, deleteTopic, produce } from './actions.js';
import { eventTable } from './timeline.js';
import { readHistory } from './events.js';
import { changeSetting, settingsTable } from './settings.js';
import { readersOf, readerTable } from './readers.js';
import { client, records } from './records.js';
import { topicSchemas } from './schemas.js';

/** Brokers ask all leaders for the lag, so the pause is longer than the requests by this factor. */
const PAUSE_FACTOR = 20;

const TABS = ['records', 'producers', 'groups', 'partitions', 'settings', 'history'];
const PARTITIONS_MAX = 500;

/** @param {any} partition */
function stateOf({ leader, isr, replicas, reassignment }) {
  if (leader == null) return { state: /** @type {const} */ ('bad'), text: 'no leader' };
  const expected = replicas.filter((/** @type {number} */ id) => !reassignment?.adding?.includes(id));
  const missing = expected.filter((/** @type {number} */ id) => !isr.includes(id));
  return missing.length
    ? { state: /** @type {const} */ ('warn'), text: `not in sync: ${missing.join(', ')}` }
    : { state: /** @type {const} */ ('ok'), text: 'in sync' };
}

/** The numbers of partitions without a leader, and with missing replicas. @param {any[]} partitions */
export function defects(partitions) {
  const [offline, lacking] = ['bad', 'warn'].map(state => partitions.filter(it => stateOf(it).state === state).length);
  return { offline, lacking };
}

/** @typedef {Record<number, {logStartOffset: number, highWatermark: number, sizeBytes: number} | undefined>} Logs */

/** @param {Logs[number]} log */
const logCells = log =>
  html`<td class="num dim wide">${exact(log?.logStartOffset)}</td>
    <td class="num">${exact(log?.highWatermark)}</td>
    <td class="num">${bytes(log?.sizeBytes)}</td>`;

/**
 * @param {any[]} partitions
 * @param {string} [search] The query of the links.
 * @param {Logs} [logs] The past has none.
 */
export const partitionTable = (partitions, search = '', logs) =>
  html`<table class="list">
      <thead>
        <tr>
          <th>Partition</th>
          ${
            logs
              ? html`<th class="num wide">First offset</th>
                  <th class="num">Next offset</th>
                  <th class="num">Size</th>`
              : nothing
          }
          <th class=${logs ? 'wide' : ''}>Leader</th>
          <th class=${logs ? 'wide' : ''}>Replicas</th>
          <th>State</th>
          <th class="num wide">Leader epoch</th>
        </tr>
      </thead>
      <tbody>
        ${partitions.slice(0, PARTITIONS_MAX).map(it => {
          const { state, text } = stateOf(it);
          return html`<tr>
            <td>${it.id}</td>
            ${logs ? logCells(logs[it.id]) : nothing}
            <td class=${logs ? 'wide' : ''}>
              ${it.leader == null ? '–' : html`<a href=${`/brokers/${it.leader}${search}`}>${it.leader}</a>`}
            </td>
            <td class=${logs ? 'dim wide' : 'dim'}>${it.replicas.join(', ')}</td>
            <td class="cut"><span class="say">${mark(state)}${text}</span></td>
            <td class="num dim wide">${it.leaderEpoch}</td>
          </tr>`;
        })}
      </tbody>
    </table>
    ${partitions.length > PARTITIONS_MAX ? html`<p class="faint">and ${exact(partitions.length - PARTITIONS_MAX)} more</p>` : nothing}`;

/** @param {string} name @param {URLSearchParams} search @returns {import('./state.js').Page} */
export function topicPage(name, search) {
  const url = path`/api/v1/metadata/topics/${name}`;
  const wanted = search.get('tab') ?? '';
  const tab = TABS.includes(wanted) ? wanted : 'records';
  const topic = resource(() => call(url));
  const row = resource(async () =>
    (await call(`/api/v1/lists/topics${query({ filter: name, internal: true, limit: 1000 })}`)).rows.find(
      (/** @type {any} */ it) => it.topicName === name,
    ),
  );
  const history = resource(async () => (await readHistory({ topic: name })).events);
  const effective = settingsTable({ topic: name }, search.get('filter') ?? '');
  const writers = resource(() => call(path`/api/v1/topics/${name}/writers`));
  const logs = resource(() => call(`/api/v1/lists/partitions${query({ topic: name })}`));
  const readers = resource(() => readersOf(name));
  const list = records(name, search);
  const schemas = topicSchemas(name);
  let isStarted = false;
  let readersDue = 0;

  const partitions = () =>
    html`${partitionTable(topic.data.partitions, '', logs.data ?? {})}
      ${
        logs.data && Object.keys(logs.data).length < topic.data.partitions.length
          ? html`<p class="dim">
              Offsets and sizes come from the metrics of the leaders, which require the permission Describe on the
              cluster and list only the largest partitions.
            </p>`
          : nothing
      }
      <p class="buttons">
        <button @click=${() => openForm(addPartitions(name, topic.data.topicId, topic.data.partitions.length))}>
          Add partitions…
        </button>
      </p>`;
  const producers = () => {
    if (!writers.data) return html`<p class="dim">${writers.error?.message ?? 'Loading…'}</p>`;
    const { writers: rows, missingBrokers: missing } = writers.data;
    return html`${missing.length ? html`<p class="t-warn" role="status">Brokers without a response: ${missing.join(', ')}</p>` : nothing}
    ${
      rows.length
        ? html`<table>
            <thead>
              <tr>
                <th>Client</th>
                <th class="num">Records/s</th>
                <th class="num wide">Partitions</th>
                <th class="num">Last record</th>
              </tr>
            </thead>
            <tbody>
              ${rows.map(
                (/** @type {any} */ it) =>
                  html`<tr>
                    <td class="cut">${client(it.producer)}</td>
                    <td class="num">${short(it.recordsPerSecond)}</td>
                    <td class="num dim wide">${it.partitions.length}</td>
                    <td class="num dim" title=${utc(it.lastReceivedAt)}>${time(it.lastReceivedAt)}</td>
                  </tr>`,
              )}
            </tbody>
          </table>`
        : html`<p class="dim">No client has written to this topic in the last minute.</p>`
    }`;
  };
  // Inherited values require a permission on the cluster. Without it, the topic's own values remain.
  const ownSettings = () =>
    html`<table class="pairs">
      <tbody>
        ${Object.entries(topic.data.configs).map(
          ([setting, value]) =>
            html`<tr>
              <th scope="row"><code>${setting}</code></th>
              <td><code>${value}</code></td>
            </tr>`,
        )}
      </tbody>
    </table>`;
  const settings = () =>
    html`${effective.list.error && !effective.list.data ? ownSettings() : nothing}${effective.view()}
      <p class="buttons">
        <button @click=${() => openForm(changeSetting({ topic: name }))}>Change a setting…</button>
        <button class="bad" @click=${() => openForm(deleteTopic(name, topic.data.topicId))}>Delete the topic…</button>
      </p>`;
  const content = () => {
    if (tab === 'producers') return producers();
    if (tab === 'groups')
      return readers.data
        ? readerTable(readers.data)
        : html`<p class="dim">${readers.error?.message ?? 'Loading…'}</p>`;
    if (tab === 'partitions') return partitions();
    if (tab === 'settings') return settings();
    if (tab === 'history')
      return history.data ? eventTable(history.data) : html`<p class="dim">${history.error?.message ?? 'Loading…'}</p>`;
    return list.view();
  };
  const headline = () => {
    const retention = Number(topic.data.configs['retention.ms'] ?? NaN);
    const kept =
      retention > 0
        ? ` and retains them for ${duration(retention)}`
        : retention === -1
          ? ' and retains them forever'
          : '';
    return row.data?.recordsIn
      ? `${name} receives ${row.data.isPartial ? 'at least ' : ''}${short(row.data.recordsIn)} records per second${kept}.`
      : `${name} stores records in ${count(topic.data.partitions.length, 'partition')}${kept}.`;
  };
  /** @type {import('./state.js').Page} */ const page = {
    title: name,
    section: '/topics',
    parent: '/topics',
    interval: 5000,
    close: list.close,
    async reload() {
      isStarted = false;
      await page.refresh?.();
    },
    async refresh() {
      // The records do not wait for the registry.
      schemas.refresh();
      await Promise.all([topic.refresh(), row.refresh(), tab === 'partitions' && logs.refresh()]);
      if (topic.data) list.setPartitions(topic.data.partitions.length);
      if (tab === 'producers') await writers.refresh();
      if (tab === 'settings') await effective.refresh();
      if (tab === 'history') await history.refresh();
      if (tab === 'groups' && Date.now() >= readersDue) {
        const begun = Date.now();
        await readers.refresh();
        readersDue = Date.now() + PAUSE_FACTOR * (Date.now() - begun);
      }
      // A table of records changes only on request.
      if (tab === 'records' && topic.data && !isStarted) {
        isStarted = true;
        await list.refresh();
      }
    },
    command: () =>
      tab === 'records'
        ? list.command()
        : tab === 'settings'
          ? effective.command()
          : tab === 'history'
            ? read(`/api/v1/timeline${query({ topic: name })}`, `dmq metadata history --topic ${shell(name)}`)
            : tab === 'groups'
              ? read('/api/v1/groups?lag=true', 'dmq group list')
              : tab === 'producers'
                ? read(path`/api/v1/topics/${name}/writers`, `dmq topic producers ${shell(name)}`)
                : read(url, `dmq topic describe ${shell(name)}`),
    view() {
      const { data, error } = topic;
      if (!data)
        return html`<section class="answer">
          <h1>${name}</h1>
          <p role="status">${error?.message ?? 'Loading…'}</p>
        </section>`;
      const { offline, lacking } = defects(data.partitions);
      return html`<section class="answer">
          <div class="acts"><button @click=${() => openForm(produce(name))}>Produce a record…</button></div>
          ${heading(headline())}
          <p>
            ${row.data?.recordsIn ? `${count(data.partitions.length, 'partition')}, replication` : 'Replication'} factor
            ${data.replicationFactor}${
              row.data?.sizeBytes ? `, ${row.data.isPartial ? 'at least ' : ''}${bytes(row.data.sizeBytes)}` : ''
            }${
              row.data?.groupCount ? `, ${count(row.data.groupCount, 'consumer group')}` : ''
            }.${offline ? html` <span class="t-bad">${count(offline, 'partition')} without a leader.</span>` : nothing}${
              lacking
                ? html` <span class="t-warn">Replicas are missing from ${count(lacking, 'partition')}.</span>`
                : nothing
            }
          </p>
          ${schemas.view(data.configs)}${error ? html`<p class="t-warn" role="alert">Not up to date: ${error.message}</p>` : nothing}
        </section>
        <nav class="tabs" aria-label="Parts of the topic">
          ${TABS.map(
            it =>
              html`<a
                href=${path`/topics/${name}` + (it === 'records' ? '' : `?tab=${it}`)}
                aria-current=${it === tab ? 'page' : nothing}
                >${it[0].toUpperCase() + it.slice(1)}${
                  it === 'groups' && row.data?.groupCount
                    ? html`<small>${exact(row.data.groupCount)}</small>`
                    : it === 'partitions'
                      ? html`<small>${data.partitions.length}</small>`
                      : it === 'settings'
                        ? html`<small>${Object.keys(data.configs).length}</small>`
                        : nothing
                }</a
              >`,
          )}
        </nav>
        <section>${content()}</section>`;
    },
  };
  return page;
}
