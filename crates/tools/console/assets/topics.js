// @ts-check
/** All topics. */
import { html, nothing } from './view.js';
import { call, path } from './api.js';
import { app, atMostEvery, openForm, resource } from './state.js';
import { bytes, count, duration, exact, short } from './format.js';
import { mark, spark } from './charts.js';
import { createTopic } from './actions.js';
import { deletedTopics } from './deleted.js';
import { lagCell } from './groups.js';
import { listPage } from './lists.js';
import { partialNote, trends } from './throughput.js';

/** The number of groups that a row names. */
const GROUPS_MAX = 3;
const DEFAULTS_PAUSE_MS = 60000;

/** The replicas of a topic in words. @param {{offline: number, underReplicated: number}} topic */
const replicas = ({ offline, underReplicated }) =>
  offline ? `${offline} without leader` : underReplicated ? `${underReplicated} under-replicated` : 'in sync';

/**
 * A figure of a topic. It is a lower bound if a leader is missing from it.
 * @param {{isPartial: boolean}} topic
 * @param {string} text
 */
export const figure = ({ isPartial }, text) =>
  isPartial && text !== '–'
    ? html`<span title="Without the partitions whose leader reports no figures">≥ ${text}</span>`
    : text;

/**
 * How long a topic keeps its records. `null` if a setting is unknown.
 * @param {Record<string, string | undefined>} settings
 */
export function retention({ 'cleanup.policy': policy = 'delete', 'retention.ms': ms, 'retention.bytes': size }) {
  const isCompacted = policy.includes('compact');
  if (!policy.includes('delete')) return isCompacted ? 'compacted' : 'forever';
  if (ms === undefined) return null;
  const limits = [Number(ms) >= 0 && duration(Number(ms)), Number(size) >= 0 && `${bytes(Number(size))} per partition`]
    .filter(Boolean)
    .join(' or ');
  return [isCompacted && 'compacted', limits].filter(Boolean).join(', ') || 'forever';
}

/** The values that topics inherit from the brokers, by the names of the topic settings. */
async function readDefaults() {
  const { settings } = await call('/api/v1/settings');
  return Object.fromEntries(
    settings
      .filter((/** @type {any} */ it) => it.name.startsWith('log.'))
      .map((/** @type {any} */ it) => [it.name.slice('log.'.length), it.value]),
  );
}

/** @param {any} topic */
const groupLinks = ({ groups, groupCount }) =>
  html`${groups
    .slice(0, GROUPS_MAX)
    .map(
      (/** @type {any} */ { groupId }, /** @type {number} */ i) =>
        html`${i ? ', ' : ''}<a href=${path`/groups/${groupId}`}>${groupId}</a>`,
    )}${groupCount > GROUPS_MAX ? ` and ${exact(groupCount - GROUPS_MAX)} more` : ''}`;

/** @param {URLSearchParams} [search] */
export function topicsPage(search) {
  const deleted = deletedTopics();
  /** @type {any[]} */ let first = [];
  const rate = trends('topic', () => first.map(it => it.topicName));
  const defaults = resource(readDefaults);
  const refreshDefaults = atMostEvery(DEFAULTS_PAUSE_MS, defaults.refresh);
  const row = (/** @type {any} */ topic) =>
    html`<tr>
      <td class="cut name">
        <span class="say"
          >${topic.offline ? mark('bad') : topic.underReplicated ? mark('warn') : nothing}<a
            data-row
            href=${path`/topics/${topic.topicName}`}
            >${topic.topicName}</a
          ></span
        >
      </td>
      <td class="num">${figure(topic, short(topic.recordsIn))}</td>
      <td class="trend wide">${spark(rate.of(topic.topicName))}</td>
      <td class="num">${figure(topic, bytes(topic.sizeBytes))}</td>
      ${topic.groupCount ? lagCell(topic.groups[0]) : html`<td class="num faint">–</td>`}
      <td class="cut dim wide">${topic.groupCount ? groupLinks(topic) : html`<span class="faint">none</span>`}</td>
      <td class="cut dim wide">${retention({ ...defaults.data, ...topic.configs }) ?? 'default'}</td>
      <td class="num dim wide">${exact(topic.partitions)}</td>
      <td class=${topic.offline ? 't-bad wide' : topic.underReplicated ? 't-warn wide' : 'dim wide'}>
        ${topic.replicationFactor}, ${replicas(topic)}
      </td>
    </tr>`;
  return listPage({
    title: 'Topics',
    section: '/topics',
    url: '/api/v1/lists/topics',
    dmq: 'dmq topic list',
    noun: 'topic',
    sort: 'recordsIn',
    columns: [
      { name: 'Name', sort: 'name' },
      { name: 'Records/s', sort: 'recordsIn', number: true },
      { name: 'Last 15 minutes', sort: '', isTrend: true },
      { name: 'Size', sort: 'sizeBytes', number: true },
      { name: 'Lag', sort: 'lag', number: true },
      { name: 'Groups', sort: '', wide: true },
      { name: 'Retention', sort: '', wide: true },
      { name: 'Partitions', sort: 'partitions', number: true, wide: true },
      { name: 'Replicas', sort: 'missing', wide: true },
    ],
    headline({ topics: { total, offline, underReplicated }, throughput: { recordsIn, isPartial } }) {
      if (offline) return `${count(offline, 'partition')} ${offline === 1 ? 'has' : 'have'} no leader.`;
      if (underReplicated) return `Replicas are missing from ${count(underReplicated, 'partition')}.`;
      return !total
        ? 'There are no topics yet.'
        : recordsIn
          ? `Producers write ${isPartial ? 'at least ' : ''}${short(recordsIn)} records per second.`
          : 'All replicas are in sync.';
    },
    note: overview =>
      partialNote(overview) ?? 'The lag is that of the slowest group, and the size that of one replica.',
    internal: ({ topics }) => topics.internal,
    loadDetails(rows) {
      first = rows;
      rate.refresh();
      // Without an answer, the user may not see the cluster.
      if (!app.overview?.answer) return;
      refreshDefaults();
      deleted.refresh();
    },
    filter: search?.get('filter'),
    below: deleted.view,
    key: topic => topic.topicName,
    row,
    buttons: () => html`<button @click=${() => openForm(createTopic())}>Create a topic…</button>`,
    empty: () =>
      html`<p class="dim">A topic stores records in partitions. The first record that you produce creates one.</p>`,
  });
}
