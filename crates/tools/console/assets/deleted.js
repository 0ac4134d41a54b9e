// @ts-check
/** Deleted topics, which can be restored until their records are purged. */
import { html, nothing, repeat } from './view.js';
import { ApiError, call, path } from './api.js';
import { app, change, openForm, resource } from './state.js';
import { count, duration, exact, shell, utc } from './format.js';
import { failure, isRefused } from './refusal.js';

/**
 * @typedef {{topic: {topicName: string, topicId: string, partitions: unknown[]}, restorableUntilMs: number}}
 * DeletedTopic
 */

const DELETED = '/api/v1/metadata/deleted-topics';
const ROWS_MAX = 20;
const CHOICES = ['refuse to restore', 'restore anyway'];

/** A queue with this name could deliver the restored records to another topic. @param {string} name */
async function checkQueue(name) {
  const queue = await call(path`/api/v1/queues/${name}`).catch(error => {
    if (error instanceof ApiError && error.status === 404) return null;
    throw error;
  });
  if (queue) throw new Error(`There is a queue called ${name}. Choose another name.`);
}

/** @param {DeletedTopic} deleted @returns {import('./state.js').Action} */
function restore({ topic: { topicName, topicId } }) {
  const url = DELETED + path`/${topicId}`;
  const body = (/** @type {Record<string, string>} */ { name, stricter }) => ({
    topicName: name === topicName ? undefined : name,
    force: stricter === CHOICES[1] || undefined,
  });
  return {
    title: `Restore ${topicName}`,
    text: 'The topic returns with its records and its settings.',
    fields: [
      { name: 'name', label: 'Name', value: topicName, hint: 'another one, if this name is in use' },
      {
        name: 'stricter',
        label: 'If the default retention has become stricter',
        options: CHOICES,
        hint: 'it can delete restored records',
      },
    ],
    button: 'Restore',
    command(values) {
      const { topicName: name, force } = body(values);
      return change(
        'POST',
        url,
        body(values),
        `dmq topic restore ${topicId}${name == null ? '' : ` --as ${shell(name)}`}${force ? ' --force' : ''}`,
      );
    },
    async submit(values) {
      if (values.name !== topicName) await checkQueue(values.name);
      await call(url, { method: 'POST', body: body(values) });
      return `Restored ${values.name}.`;
    },
  };
}

/** @param {DeletedTopic} deleted @returns {import('./state.js').Action} */
function purge({ topic: { topicName, topicId, partitions } }) {
  const url = DELETED + path`/${topicId}`;
  return {
    title: `Purge ${topicName}`,
    text: `The brokers delete the records of ${count(partitions.length, 'partition')}. This cannot be undone.`,
    fields: [],
    confirm: topicName,
    button: 'Purge',
    command: () => change('DELETE', url, undefined, `dmq topic delete ${topicId} --purge`),
    async submit() {
      await call(url, { method: 'DELETE' });
      return `Purged the records of ${topicName}.`;
    },
  };
}

/** @param {DeletedTopic} deleted */
const timeLeft = deleted => duration(Math.max(0, deleted.restorableUntilMs - (app.overview?.time ?? Date.now())));

/** @param {DeletedTopic} it */
const deletedRow = it =>
  html`<tr>
    <td class="cut">${it.topic.topicName}</td>
    <td class="dim wide"><code>${it.topic.topicId}</code></td>
    <td class="num dim wide">${exact(it.topic.partitions.length)}</td>
    <td class="num" title=${utc(it.restorableUntilMs)}>${timeLeft(it)}</td>
    <td class="actions">
      <button class="plain link" @click=${() => openForm(restore(it))}>Restore…</button
      ><button class="plain link" @click=${() => openForm(purge(it))}>Purge…</button>
    </td>
  </tr>`;

/** The part below the list of topics. */
export function deletedTopics() {
  const list = resource(async () => ({
    version: app.overview.version,
    topics: /** @type {DeletedTopic[]} */ ([...(await call(DELETED))].reverse()),
  }));
  return {
    refresh: () => (list.data?.version === app.overview.version ? undefined : list.refresh()),
    /** @param {string} filter */
    view(filter) {
      const shown = (list.data?.topics ?? []).filter(it =>
        it.topic.topicName.toLowerCase().includes(filter.toLowerCase()),
      );
      if (list.error && !isRefused(list.error))
        return html`<section>
          <h2>Deleted topics</h2>
          ${failure(list.error)}
        </section>`;
      if (!shown.length) return nothing;
      return html`<section>
        <h2>${count(shown.length, 'deleted topic')} can be restored</h2>
        <table>
          <thead>
            <tr>
              <th>Name</th>
              <th class="wide">Id</th>
              <th class="num wide">Partitions</th>
              <th class="num">Time left</th>
              <th><span class="hidden">Actions</span></th>
            </tr>
          </thead>
          <tbody>
            ${repeat(shown.slice(0, ROWS_MAX), it => it.topic.topicId, deletedRow)}
          </tbody>
        </table>
        ${shown.length > ROWS_MAX ? html`<p class="faint">and ${exact(shown.length - ROWS_MAX)} older ones</p>` : nothing}
      </section>`;
    },
  };
}
