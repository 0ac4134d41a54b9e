// @ts-check
/** All topics. */
import { html, nothing } from './view.js';
import { path } from './api.js';
import { bytes, count, exact, short } from './format.js';
import { mark } from './charts.js';
import { createTopic, start } from './actions.js';
import { listPage } from './lists.js';

/** The replicas of a topic in words. @param {{offline: number, underReplicated: number}} topic */
const replicas = ({ offline, underReplicated }) =>
  (offline ? `${offline} without leader` : underReplicated ? `${underReplicated} under-replicated` : 'in sync');

export const topicsPage = () => listPage({
  title: 'Topics', section: '/topics', url: '/api/v1/lists/topics', dmq: 'dmq topic list', noun: 'topic', sort: 'recordsIn',
  columns: [
    { name: 'Name', sort: 'name' }, { name: 'Records/s', sort: 'recordsIn', number: true }, { name: 'Size', sort: 'sizeBytes', number: true },
    { name: 'Partitions', sort: 'partitions', number: true, wide: true }, { name: 'Copies', sort: '', number: true, wide: true }, { name: 'Replicas', sort: 'missing', wide: true },
  ],
  headline({ topics: { total, offline, underReplicated }, throughput: { recordsIn } }) {
    if (offline) return `${count(offline, 'partition')} ${offline === 1 ? 'has' : 'have'} no leader.`;
    if (underReplicated) return `Replicas are missing from ${count(underReplicated, 'partition')}.`;
    return !total ? 'There are no topics yet.' : recordsIn ? `Producers write ${short(recordsIn)} records per second.` : 'All replicas are in sync.';
  },
  key: topic => topic.topicName,
  row: (/** @type {any} */ topic) => html`<tr><td class="cut"><span class="say">${topic.offline ? mark('bad') : topic.underReplicated ? mark('warn') : nothing}
      <a data-row href=${path`/topics/${topic.topicName}`}>${topic.topicName}</a></span></td>
    <td class="num">${short(topic.recordsIn)}</td><td class="num">${bytes(topic.sizeBytes)}</td><td class="num dim wide">${exact(topic.partitions)}</td>
    <td class="num dim wide">${topic.replicationFactor}</td><td class="dim wide">${replicas(topic)}</td></tr>`,
  buttons: () => html`<button @click=${() => start(createTopic())}>Create a topic…</button>`,
  empty: () => html`<p class="dim">A topic stores records in partitions. The first record that you produce creates one.</p>`,
});
