// @ts-check
/** One topic: records, partitions, groups, settings and history. */
import { html, nothing } from './view.js';
import { call, path, query } from './api.js';
import { read, resource } from './state.js';
import { bytes, count, duration, exact, short, shell, time, utc } from './format.js';
import { mark } from './charts.js';
import { addPartitions, changeSetting, deleteTopic, produce, start } from './actions.js';
import { changes } from './timeline.js';
import { readersOf, readerTable } from './readers.js';
import { client, records } from './records.js';

/** Brokers ask all leaders for the lag, so the pause is longer than the requests by this factor. */
const PAUSE_FACTOR = 20;

const TABS = ['records', 'producers', 'groups', 'partitions', 'settings', 'history'];
const PARTITIONS_MAX = 500;

/** @param {any} partition */
function stateOf({ leader, isr, replicas, reassignment }) {
  if (leader == null) return { state: /** @type {const} */ ('bad'), text: 'no leader' };
  const expected = replicas.filter((/** @type {number} */ id) => !reassignment?.adding?.includes(id));
  const missing = expected.filter((/** @type {number} */ id) => !isr.includes(id));
  return missing.length ? { state: /** @type {const} */ ('warn'), text: `not in sync: ${missing.join(', ')}` } : { state: /** @type {const} */ ('ok'), text: 'in sync' };
}

/** The numbers of partitions without a leader, and with missing replicas. @param {any[]} partitions */
export function defects(partitions) {
  const [offline, lacking] = ['bad', 'warn'].map(state => partitions.filter(it => stateOf(it).state === state).length);
  return { offline, lacking };
}

/** @param {any[]} partitions @param {string} [search] The query of the links. */
export const partitionTable = (partitions, search = '') => html`<table><thead><tr><th>Partition</th><th>Leader</th><th>Replicas</th><th>State</th><th class="num wide">Leader epoch</th></tr></thead>
  <tbody>${partitions.slice(0, PARTITIONS_MAX).map(it => {
    const { state, text } = stateOf(it);
    return html`<tr><td>${it.id}</td><td>${it.leader == null ? '–' : html`<a href=${`/brokers/${it.leader}${search}`}>${it.leader}</a>`}</td><td class="dim">${it.replicas.join(', ')}</td><td><span class="say">${mark(state)}${text}</span></td><td class="num dim wide">${it.leaderEpoch}</td></tr>`;
  })}</tbody></table>${partitions.length > PARTITIONS_MAX ? html`<p class="faint">and ${exact(partitions.length - PARTITIONS_MAX)} more</p>` : nothing}`;

/** @param {string} name @param {URLSearchParams} search @returns {import('./state.js').Page} */
export function topicPage(name, search) {
  const url = path`/api/v1/metadata/topics/${name}`;
  const wanted = search.get('tab') ?? '', tab = TABS.includes(wanted) ? wanted : 'records';
  const topic = resource(() => call(url));
  const row = resource(async () => (await call(`/api/v1/lists/topics${query({ filter: name, limit: 1000 })}`)).rows.find((/** @type {any} */ it) => it.topicName === name));
  const history = resource(() => call(`/api/v1/metadata/history${query({ topic: name, limit: 100 })}`));
  const writers = resource(() => call(path`/api/v1/topics/${name}/writers`));
  const readers = resource(() => readersOf(name));
  const list = records(name, search);
  let isStarted = false, readersDue = 0;

  const partitions = () => html`${partitionTable(topic.data.partitions)}
    <p><button @click=${() => start(addPartitions(name, topic.data.partitions.length))}>Add partitions…</button></p>`;
  const producers = () => {
    if (!writers.data) return html`<p class="dim">${writers.error?.message ?? 'Loading…'}</p>`;
    const { writers: rows, missingBrokers: missing } = writers.data;
    return html`${missing.length ? html`<p class="t-warn" role="status">Brokers without a response: ${missing.join(', ')}</p>` : nothing}
      ${rows.length ? html`<table><thead><tr><th>Client</th><th class="num">Records/s</th><th class="num wide">Partitions</th><th class="num">Last record</th></tr></thead><tbody>${rows.map((/** @type {any} */ it) => html`<tr>
        <td class="cut">${client(it.producer)}</td><td class="num">${short(it.recordsPerSecond)}</td><td class="num dim wide">${it.partitions.length}</td>
        <td class="num dim" title=${utc(it.lastReceivedAt)}>${time(it.lastReceivedAt)}</td></tr>`)}</tbody></table>` : html`<p class="dim">No client has written to this topic in the last minute.</p>`}`;
  };
  const settings = () => {
    const own = Object.entries(topic.data.configs);
    return html`${own.length ? html`<table><thead><tr><th>Setting</th><th>Value</th><th><span class="hidden">Change</span></th></tr></thead><tbody>${own.map(([setting, value]) => html`<tr><td><code>${setting}</code></td><td><code>${value}</code></td>
      <td class="num"><button @click=${() => start(changeSetting(name, setting, String(value)))}>Change…</button></td></tr>`)}</tbody></table>` : html`<p class="dim">The topic uses the settings of the brokers.</p>`}
      <p><button @click=${() => start(changeSetting(name, 'retention.ms', ''))}>Change a setting…</button> <button class="bad" @click=${() => start(deleteTopic(name))}>Delete the topic…</button></p>`;
  };
  const content = () => {
    if (tab === 'producers') return producers();
    if (tab === 'groups') return readers.data ? readerTable(readers.data) : html`<p class="dim">${readers.error?.message ?? 'Loading…'}</p>`;
    if (tab === 'partitions') return partitions();
    if (tab === 'settings') return settings();
    if (tab === 'history') return history.data ? changes(history.data) : html`<p class="dim">${history.error?.message ?? 'Loading…'}</p>`;
    return list.view();
  };
  const headline = () => {
    const retention = Number(topic.data.configs['retention.ms'] ?? NaN);
    const kept = retention > 0 ? ` and retains them for ${duration(retention)}` : retention === -1 ? ' and retains them forever' : '';
    return row.data?.recordsIn ? `${name} receives ${short(row.data.recordsIn)} records per second${kept}.` : `${name} stores records in ${count(topic.data.partitions.length, 'partition')}${kept}.`;
  };
  /** @type {import('./state.js').Page} */ const page = {
    title: name, section: '/topics', parent: '/topics', interval: 5000, close: list.close,
    async reload() { isStarted = false; await page.refresh?.(); },
    async refresh() {
      await Promise.all([topic.refresh(), row.refresh()]);
      if (topic.data) list.setPartitions(topic.data.partitions.length);
      if (tab === 'producers') await writers.refresh();
      if (tab === 'history') await history.refresh();
      if (tab === 'groups' && Date.now() >= readersDue) {
        const begun = Date.now();
        await readers.refresh();
        readersDue = Date.now() + PAUSE_FACTOR * (Date.now() - begun);
      }
      // A table of records changes only on request.
      if (tab === 'records' && topic.data && !isStarted) { isStarted = true; await list.refresh(); }
    },
    command: () => (tab === 'records' ? list.command() : tab === 'history' ? read(`/api/v1/metadata/history${query({ topic: name })}`, `dmq metadata history --topic ${shell(name)}`) : tab === 'groups' ? read('/api/v1/groups?lag=true', 'dmq group list') : tab === 'producers' ? read(path`/api/v1/topics/${name}/writers`, `dmq topic producers ${shell(name)}`) : read(url, `dmq topic describe ${shell(name)}`)),
    view() {
      const { data, error } = topic;
      if (!data) return html`<section class="answer"><h1>${name}</h1><p role="status">${error?.message ?? 'Loading…'}</p></section>`;
      const { offline, lacking } = defects(data.partitions);
      return html`<section class="answer"><div class="acts"><button @click=${() => start(produce(name))}>Produce a record…</button></div><h1>${headline()}</h1>
          <p>${row.data?.recordsIn ? `${count(data.partitions.length, 'partition')}, replication` : 'Replication'} factor ${data.replicationFactor}${row.data?.sizeBytes ? `, ${bytes(row.data.sizeBytes)}` : ''}.${offline ? html` <span class="t-bad">${count(offline, 'partition')} without a leader.</span>` : nothing}${
            lacking ? html` <span class="t-warn">Replicas are missing from ${count(lacking, 'partition')}.</span>` : nothing}</p>
          ${error ? html`<p class="t-warn" role="alert">Not up to date: ${error.message}</p>` : nothing}</section>
        <nav class="tabs" aria-label="Parts of the topic">${TABS.map(it => html`<a href=${path`/topics/${name}` + (it === 'records' ? '' : `?tab=${it}`)} aria-current=${it === tab ? 'page' : nothing}>${it[0].toUpperCase() + it.slice(1)}${
          it === 'partitions' ? html`<small>${data.partitions.length}</small>` : it === 'settings' ? html`<small>${Object.keys(data.configs).length}</small>` : nothing}</a>`)}</nav>
        <section>${content()}</section>`;
    },
  };
  return page;
}
