// @ts-check
/** Deleted topics, which can be restored until their records are purged. */
import { html, nothing, repeat } from './view.js';
import { ApiError, call, path } from './api.js';
import { app, change, openForm, read, resource } from './state.js';
import { count, duration, exact, shell, utc } from './format.js';
import { failure, withoutData } from './refusal.js';

/**
 * @typedef {{topic: {topicName: string, topicId: string, partitions: unknown[]}, restorableUntilMs: number}}
 * DeletedTopic
 */

const DELETED = '/api/v1/metadata/deleted-topics';
const ROWS_MAX = 200;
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
    <td class="cut"><b>${it.topic.topicName}</b></td>
    <td class="dim wide"><code>${it.topic.topicId}</code></td>
    <td class="num dim wide">${exact(it.topic.partitions.length)}</td>
    <td class="num" title=${utc(it.restorableUntilMs)}>${timeLeft(it)}</td>
    <td class="actions">
      <button class="plain link" @click=${() => openForm(restore(it))}>Restore…</button
      ><button class="plain link" @click=${() => openForm(purge(it))}>Purge…</button>
    </td>
  </tr>`;

/** @param {URLSearchParams} search @returns {import('./state.js').Page} */
export function deletedTopicsPage(search) {
  const list = resource(async () => /** @type {DeletedTopic[]} */ ([...(await call(DELETED))].reverse()));
  let filter = search.get('filter') ?? '';
  return {
    title: 'Deleted topics',
    section: '/deleted-topics',
    interval: 5000,
    refresh: list.refresh,
    command: () => read(DELETED, 'dmq topic deleted'),
    view() {
      const { data, error } = list;
      if (!data) return withoutData('Deleted topics', error);
      const shown = data.filter(it => it.topic.topicName.toLowerCase().includes(filter.toLowerCase()));
      return html`<section class="answer">
          <h1>
            ${data.length ? `${count(data.length, 'deleted topic')} can be restored.` : 'There is no deleted topic to restore.'}
          </h1>
          <p>
            The brokers keep the records of a deleted topic for the time in <code>deletion.retention.ms</code>, by
            default 24 h.
          </p>
        </section>
        ${failure(error)}
        ${
          data.length
            ? html`<section>
                <div class="head">
                  <h2>Newest first</h2>
                  <input
                    class="right"
                    data-filter
                    type="search"
                    aria-label="Filter the deleted topics"
                    placeholder="Filter by name"
                    spellcheck="false"
                    .value=${filter}
                    @input=${(/** @type {any} */ event) => {
                      filter = event.target.value;
                      app.update();
                    }}
                  />
                </div>
                ${
                  shown.length
                    ? html`<table>
                        <thead>
                          <tr>
                            <th>Topic</th>
                            <th class="wide">Id</th>
                            <th class="num wide">Partitions</th>
                            <th class="num">Time left</th>
                            <th><span class="hidden">Actions</span></th>
                          </tr>
                        </thead>
                        <tbody>
                          ${repeat(shown.slice(0, ROWS_MAX), it => it.topic.topicId, deletedRow)}
                        </tbody>
                      </table>`
                    : html`<p class="dim">No deleted topic matches.</p>`
                }
                ${shown.length > ROWS_MAX ? html`<p class="faint">and ${exact(shown.length - ROWS_MAX)} more</p>` : nothing}
              </section>`
            : nothing
        }`;
    },
  };
}
