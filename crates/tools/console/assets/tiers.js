// @ts-check
/** The topics whose old records are in object storage. */
import { html, nothing, repeat } from './view.js';
import { call, path, query } from './api.js';
import { change, openForm, read, resource } from './state.js';
import { bytes, count, duration, exact, names, shell } from './format.js';
import { heading, mark } from './charts.js';
import { filterInput } from './lists.js';
import { failure, withCode, withoutData } from './refusal.js';

/** @typedef {Record<string, string>} Values */

const TIERS = '/api/v1/tiers';
const TIME = 'local.retention.ms';
const SIZE = 'local.retention.bytes';

/** For the search. @param {string} [filter] */
export const tierNames = async filter =>
  (await call(TIERS + query({ filter }))).topics.map((/** @type {any} */ { topicName: name }) => ({
    kind: 'tier',
    name,
    path: `/tiers${query({ filter: name })}`,
    note: 'tiered topic',
  }));

/**
 * Enables tiered storage for a topic, or changes the local retention of a tiered one.
 * @param {{topicName: string, configs: Values}} [tiered] @returns {import('./state.js').Action}
 */
export function tierTopic(tiered) {
  const topicOf = (/** @type {Values} */ values) => tiered?.topicName ?? values.topic;
  const url = (/** @type {Values} */ values) => path`/api/v1/metadata/topics/${topicOf(values)}`;
  /**
   * An empty field removes a value that the form has shown, and changes no other.
   * @param {Values} values
   * @returns {[string, string | null][]}
   */
  const settings = values =>
    Object.entries({ 'remote.storage.enable': tiered ? '' : 'true', [TIME]: values.time, [SIZE]: values.size })
      .filter(([name, value]) => value || (tiered && name.startsWith('local.')))
      .map(([name, value]) => [name, value || null]);
  const body = (/** @type {Values} */ values) => ({ configs: Object.fromEntries(settings(values)) });
  return {
    title: tiered ? `Change the local retention of ${tiered.topicName}` : 'Tier a topic',
    button: tiered ? 'Change' : 'Tier',
    text:
      'Records leave the disks of the brokers only after they are in object storage. ' +
      'The retention of the topic still limits all of its records.',
    fields: [
      ...(tiered ? [] : [{ name: 'topic', label: 'Topic' }]),
      {
        name: 'time',
        label: 'Time on the disks',
        value: tiered ? tiered.configs[TIME] : '1d',
        optional: true,
        hint: 'such as 6h; empty: the default',
      },
      {
        name: 'size',
        label: 'Size on the disks',
        value: tiered?.configs[SIZE],
        optional: true,
        hint: 'for each partition, such as 10GB',
      },
    ],
    command: values =>
      change(
        'PATCH',
        url(values),
        body(values),
        `dmq topic config ${shell(topicOf(values))}${settings(values)
          .map(([name, value]) => (value ? ` -c ${shell(`${name}=${value}`)}` : ` --reset ${name}`))
          .join('')}`,
      ),
    async submit(values) {
      await call(url(values), { method: 'PATCH', body: body(values) });
      return tiered ? `Changed the local retention of ${tiered.topicName}.` : `${values.topic} is tiered.`;
    },
  };
}

/** Negative values mean that the retention of all records applies. @param {Values} configs */
export function localRetention(configs) {
  const limits = [
    Number(configs[TIME]) >= 0 && duration(Number(configs[TIME])),
    Number(configs[SIZE]) >= 0 && bytes(Number(configs[SIZE])),
  ];
  return limits.filter(Boolean).join(' or ') || 'default';
}

/** @param {any} it */
const row = it =>
  html`<tr>
    <td class="cut">
      <a data-row href=${path`/topics/${it.topicName}`}>${it.topicName}</a
      >${it.configs['remote.log.copy.disable'] === 'true' ? ' (copying is off)' : ''}
    </td>
    <td class="num">${bytes(it.localBytes)}</td>
    <td class="num">${bytes(it.copiedBytes)}</td>
    <td class="num wide">${bytes(it.waitingBytes)}</td>
    <td class="num dim wide">${localRetention(it.configs)}</td>
    <td class="actions"><button class="plain link" @click=${() => openForm(tierTopic(it))}>Change…</button></td>
  </tr>`;

/** @param {any} list @param {string} filter */
function headline({ total, copiedBytes, problems }, filter) {
  const ids = [...new Set(problems.map((/** @type {any} */ it) => it.brokerId))];
  if (ids.length) return `Tiered storage has a problem on broker${ids.length === 1 ? '' : 's'} ${names(ids)}.`;
  return total
    ? `${count(total, 'topic')} ${total === 1 ? 'has' : 'have'} ${bytes(copiedBytes)} in object storage.`
    : `No topic${filter ? ` with “${filter}”` : ''} is tiered.`;
}

/** @param {URLSearchParams} search @returns {import('./state.js').Page} */
export function tiersPage(search) {
  let filter = search.get('filter') ?? '';
  const list = resource(() => call(TIERS + query({ filter })));
  return {
    title: 'Tiers',
    section: '/tiers',
    interval: 5000,
    refresh: () => list.refresh(),
    command: () => read(TIERS + query({ filter }), 'dmq topic list -o wide'),
    view() {
      const { data } = list;
      if (!data) return withoutData('Tiers', list.error);
      return html`<section class="answer">
          <div class="acts"><button @click=${() => openForm(tierTopic())}>Tier a topic…</button></div>
          ${heading(headline(data, filter))}
          <p>
            ${
              data.total
                ? `${bytes(data.waitingBytes)} waiting to be copied. A leader reports its sizes after its first check.`
                : 'Tiered storage copies old records to object storage and frees the disks. Clients still read all records.'
            }
          </p>
          ${
            data.problems.length
              ? html`<ul class="problems">
                  ${data.problems.map(
                    (/** @type {any} */ it) =>
                      html`<li>
                        ${mark('warn')}
                        <div>Broker ${it.brokerId}: ${withCode(it.text)}.</div>
                      </li>`,
                  )}
                </ul>`
              : nothing
          }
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
          data.total
            ? html`<table>
                  <thead>
                    <tr>
                      <th>Topic</th>
                      <th class="num" title="One replica of each partition">On disk</th>
                      <th class="num">Remote</th>
                      <th class="num wide">To copy</th>
                      <th class="num wide">Local retention</th>
                      <th><span class="hidden">Actions</span></th>
                    </tr>
                  </thead>
                  <tbody>
                    ${repeat(data.topics, (/** @type {any} */ it) => it.topicName, row)}
                  </tbody>
                </table>
                ${
                  data.total > data.topics.length
                    ? html`<p class="faint">and ${exact(data.total - data.topics.length)} more</p>`
                    : nothing
                }`
            : filter
              ? nothing
              : html`<section>
                  <p class="dim">
                    All brokers need the same <code>remote.storage.url</code> when they start. This command checks an
                    object store:
                  </p>
                  <pre class="command">dmq backup check-store s3://records/prod</pre>
                </section>`
        }`;
    },
  };
}
