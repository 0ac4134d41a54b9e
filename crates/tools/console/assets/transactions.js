// @ts-check
/** Open and recent transactions, and the consumer groups that they hold back. */
import { html, nothing, repeat } from './view.js';
import { call, path, query } from './api.js';
import { app, atMostEvery, change, openForm, read, resource, steady } from './state.js';
import { count, duration, exact, moment, names, ranges, shell, utc } from './format.js';
import { heading, mark } from './charts.js';
import { filterInput } from './lists.js';
import { readersOf } from './readers.js';
import { failure, withoutData } from './refusal.js';

const IDS = '/api/v1/transactional-ids';
/** A transaction that is open for longer than this gets a warning. */
const LONG_MS = 60000;
/** The pause between two readings of the groups. Each group needs a request. */
const GROUPS_PAUSE_MS = 5000;
/** The states of Kafka with their names for people. @type {Record<string, string>} */
const STATES = {
  Ongoing: 'open',
  PrepareCommit: 'committing',
  PrepareAbort: 'aborting',
  PrepareEpochFence: 'aborting',
  CompleteCommit: 'committed',
  CompleteAbort: 'aborted',
  Empty: 'not begun',
};

/** @typedef {{topic: string, partition: number, startOffset: number | null}} Place */
/**
 * @typedef {{transactionalId: string, state: string, isOpen: boolean, timeoutMs: number, startedAt: number | null,
 * partitionCount: number, partitions: Place[]}} Transaction
 */

/** For the search. @param {string} [filter] */
export const transactionNames = async filter =>
  (await call(IDS + query({ filter }))).transactions.map((/** @type {Transaction} */ { transactionalId: name }) => ({
    kind: 'transaction',
    name,
    path: `/transactions${query({ filter: name })}`,
    note: 'transactional id',
  }));

/**
 * The groups that have to wait for a transaction if they use `read_committed`. A group that has
 * passed its first record does not use that level.
 * @param {Transaction} transaction @param {any[]} groups @returns {string[]}
 */
export const heldGroups = ({ partitions }, groups) =>
  groups
    .filter(group =>
      group.offsets.some((/** @type {any} */ own) =>
        partitions.some(
          it =>
            it.topic === own.topic &&
            it.partition === own.partition &&
            (own.offset ?? 0) <= (it.startOffset ?? Infinity),
        ),
      ),
    )
    .map(group => group.groupId);

const ageOf = (/** @type {Transaction} */ { startedAt }) =>
  startedAt == null ? null : Math.max(0, Date.now() - startedAt);

/** `orders 0–2, payments 1`. @param {Transaction} transaction */
function places({ partitions, partitionCount }) {
  const topics = [...new Set(partitions.map(it => it.topic))];
  const texts = topics.map(topic =>
    topic === '__consumer_offsets'
      ? 'group offsets'
      : `${topic} ${ranges(partitions.filter(it => it.topic === topic).map(it => it.partition))}`,
  );
  return (
    [
      ...texts,
      ...(partitionCount > partitions.length ? [`${exact(partitionCount - partitions.length)} more`] : []),
    ].join('; ') || '–'
  );
}

/** @param {Transaction} transaction @returns {import('./state.js').Action} */
function abort(transaction) {
  const id = transaction.transactionalId;
  const url = IDS + path`/${id}/abort`;
  return {
    title: `Abort the transaction of ${id}`,
    button: 'Abort',
    confirm: id,
    fields: [],
    text:
      `Its records in ${count(transaction.partitionCount, 'partition')} are discarded ` +
      `(${places(transaction)}). Its producer is fenced, and has to start again.`,
    command: () =>
      change('POST', url, undefined, `dmq transaction abort ${id.startsWith('-') ? '-- ' : ''}${shell(id)}`),
    async submit() {
      await call(url, { method: 'POST' });
      return `Aborted the transaction of ${id}.`;
    },
  };
}

/** @param {{open: number, transactions: Transaction[]}} list @param {string} filter */
function headline({ open, transactions: [oldest] }, filter) {
  if (!open || !oldest?.isOpen) return `No transaction${filter ? ` with “${filter}”` : ''} is open.`;
  const age = duration(ageOf(oldest));
  return open === 1
    ? `The transaction of ${oldest.transactionalId} has been open for ${age}.`
    : `${exact(open)} transactions are open, the oldest for ${age}.`;
}

/** @param {URLSearchParams} search @returns {import('./state.js').Page} */
export function transactionsPage(search) {
  let filter = search.get('filter') ?? '';
  /** @type {Transaction[]} */ let shown = [];
  const groups = resource(() => readersOf(...new Set(shown.flatMap(it => it.partitions.map(({ topic }) => topic)))));
  const readGroups = atMostEvery(GROUPS_PAUSE_MS, groups.refresh);
  const list = resource(async () => {
    const found = await call(IDS + query({ filter }));
    shown = steady(shown, found.transactions, it => it.transactionalId);
    if (found.open) readGroups();
    return found;
  });
  const held = (/** @type {Transaction} */ it) => {
    if (!groups.data) return groups.error ? 'unknown' : '…';
    const ids = heldGroups(it, groups.data.groups);
    return ids.length === 1
      ? html`<a href=${path`/groups/${ids[0]}`}>${ids[0]}</a>`
      : html`<span title=${ids.join(', ') || nothing}>${names(ids) || '–'}</span>`;
  };
  const openRow = (/** @type {Transaction} */ it) => {
    const age = ageOf(it) ?? 0;
    return html`<tr>
      <td class="cut" title=${it.transactionalId}>
        <span class="say">${age > LONG_MS ? mark('warn') : nothing}${it.transactionalId}</span>
      </td>
      <td class="num">${duration(age)}</td>
      <td class="num dim wide">
        ${it.state === 'Ongoing' ? duration(Math.max(0, it.timeoutMs - age)) : STATES[it.state]}
      </td>
      <td class="cut dim wide" title=${places(it)}>${places(it)}</td>
      <td class="cut">${held(it)}</td>
      <td class="actions">
        ${it.state === 'Ongoing' ? html`<button class="plain link" data-row @click=${() => openForm(abort(it))}>Abort…</button>` : nothing}
      </td>
    </tr>`;
  };
  const endedRow = (/** @type {Transaction} */ it) =>
    html`<tr>
      <td class="cut" title=${it.transactionalId}>${it.transactionalId}</td>
      <td title=${it.state}>${STATES[it.state] ?? it.state}</td>
      <td class="num dim" title=${it.startedAt ? utc(it.startedAt) : nothing}>
        ${it.startedAt ? moment(it.startedAt) : '–'}
      </td>
      <td class="num dim wide">${duration(it.timeoutMs)}</td>
    </tr>`;
  return {
    title: 'Transactions',
    section: '/transactions',
    interval: 2000,
    refresh: () => list.refresh(),
    command: () => read(IDS + query({ filter }), 'dmq transaction list'),
    view() {
      const { data } = list;
      const open = shown.filter(it => it.isOpen);
      const ended = shown.filter(it => !it.isOpen);
      const user = app.session?.user;
      if (!data) return withoutData('Transactions', list.error);
      return html`<section class="answer">
          ${heading(headline(data, filter))}
          <p>
            Consumers with <code>read_committed</code> wait at the first record of an open transaction until it commits,
            aborts or times out.
          </p>
        </section>
        ${
          data.total || filter
            ? filterInput(filter, text => {
                filter = text;
                list.refresh();
              })
            : nothing
        }${failure(list.error)}
        ${
          open.length
            ? html`<section>
                <h2>Open</h2>
                <table>
                  <thead>
                    <tr>
                      <th>Transactional id</th>
                      <th class="num">Age</th>
                      <th class="num wide">Timeout in</th>
                      <th class="wide">Partitions</th>
                      <th>Holds back</th>
                      <th><span class="hidden">Actions</span></th>
                    </tr>
                  </thead>
                  <tbody>
                    ${repeat(open, it => it.transactionalId, openRow)}
                  </tbody>
                </table>
                ${groups.data?.unknown ? html`<p class="faint">${count(groups.data.unknown, 'group')} not checked.</p>` : nothing}
              </section>`
            : nothing
        }
        ${
          ended.length
            ? html`<section>
                <h2>Last transaction of other ids</h2>
                <table>
                  <thead>
                    <tr>
                      <th>Transactional id</th>
                      <th>Result</th>
                      <th class="num">Started</th>
                      <th class="num wide">Timeout</th>
                    </tr>
                  </thead>
                  <tbody>
                    ${repeat(ended, it => it.transactionalId, endedRow)}
                  </tbody>
                </table>
              </section>`
            : nothing
        }
        ${data.total > shown.length ? html`<p class="faint">and ${exact(data.total - shown.length)} more</p>` : nothing}
        ${
          !data.total && user
            ? html`<section>
                <p class="dim">
                  The brokers list only the transactional ids on which you have the permission Describe. An
                  administrator can grant it with this command:
                </p>
                <pre class="command">dmq acl add ${shell(user)} describe --transactional-id '*'</pre>
              </section>`
            : nothing
        }
        <section>
          <p class="dim">
            If consumers wait although no transaction is open, look for one that its coordinator has lost:
          </p>
          <pre class="command">dmq transaction find-hanging</pre>
        </section>`;
    },
  };
}
