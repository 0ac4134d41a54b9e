// @ts-check
/** The connected Kafka clients, and the software that they use. */
import { html, nothing, repeat } from './view.js';
import { call } from './api.js';
import { app, read, resource } from './state.js';
import { bytes, count, duration, exact, short, utc } from './format.js';
import { mark } from './charts.js';
import { client } from './records.js';

const ROWS = 200;
const HEAVIEST = 20;

/**
 * @typedef {{client: {clientId: string, host: string, user: string, software?: string}, brokers: number[],
 * connections: number, since: number, lastRequestAt: number}} Entry
 */

/**
 * The number of clients for each software, the most frequent first.
 * @param {Entry[]} entries
 * @returns {[string, number][]}
 */
export function softwareOf(entries) {
  const counts = new Map();
  for (const {
    client: { software = 'unknown software' },
  } of entries)
    counts.set(software, (counts.get(software) ?? 0) + 1);
  return [...counts].sort(([a, m], [b, n]) => n - m || a.localeCompare(b));
}

/** The first line has the rates, and each further line a refusal. @param {any} it */
const usageRows = it =>
  html`<tr>
      <td class="cut">
        <span class="say"
          >${it.throttledPercent > 0 || it.refusals?.length ? mark('warn') : nothing}<code
            >${it.clientId || 'A client without an id'}</code
          >
          ${it.user === 'User:ANONYMOUS' ? '' : it.user}</span
        >
      </td>
      <td class="num">${bytes(it.bytesInPerSecond)}</td>
      <td class="num">${bytes(it.bytesOutPerSecond)}</td>
      <td class="num dim wide">${short(it.requestsPerSecond)}</td>
      <td class="num dim wide">${short(it.connectionsPerMinute)}</td>
      <td class="num dim wide">${short(it.producerIdsPerMinute)}</td>
      <td class=${it.throttledPercent > 0 ? 'num t-warn' : 'num faint'}>
        ${it.throttledPercent == null ? '–' : it.throttledPercent ? `${short(it.throttledPercent)} %` : 'no'}
      </td>
    </tr>
    ${(it.refusals ?? []).map(
      (/** @type {any} */ { error, resource, count: times, forMs }) =>
        html`<tr class="refused">
          <td class="wrap" colspan="7">
            <span class="t-warn">Refused ${count(times, 'time')} in ${duration(forMs)}:</span> <code>${error}</code>
            ${resource ? `for the ${resource.type.toLowerCase().replaceAll('_', ' ')} ${resource.name}` : ''}
          </td>
        </tr>`,
    )}`;

/** @param {any[]} usage The heaviest client is the first. */
const usageTable = usage =>
  html`<section>
    <table>
      <thead>
        <tr>
          <th>Clients by load</th>
          <th class="num">Sends/s</th>
          <th class="num">Receives/s</th>
          <th class="num wide">Requests/s</th>
          <th class="num wide">Connects/min</th>
          <th class="num wide">Producer ids/min</th>
          <th class="num">Throttled</th>
        </tr>
      </thead>
      <tbody>
        ${usage.map(usageRows)}
      </tbody>
    </table>
    <p class="note faint caption">The heaviest clients, and those that are throttled or refused.</p>
  </section>`;

/** @returns {import('./state.js').Page} */
export function connectionsPage(search = new URLSearchParams()) {
  let filter = search.get('filter') ?? '';
  const list = resource(() => call('/api/v1/connections'));
  const matches = (/** @type {unknown} */ names) => JSON.stringify(names).toLowerCase().includes(filter.toLowerCase());
  return {
    title: 'Clients',
    section: '/clients',
    interval: 5000,
    refresh: () => list.refresh(),
    command: () => read('/api/v1/connections', 'dmq cluster clients'),
    view() {
      const { data, error } = list;
      /** @type {Entry[]} */ const entries = data?.clients ?? [];
      const shown = entries.filter(it => matches(it.client));
      const usage = /** @type {any[]} */ (data?.usage ?? [])
        .filter(it => matches([it.clientId, it.user]))
        .filter((it, i) => i < HEAVIEST || it.throttledPercent > 0 || it.refusals?.length)
        .slice(0, ROWS);
      const now = app.overview?.time ?? Date.now();
      return html`<section class="answer">
          <h1>${data ? `${count(entries.length, 'client')} connected.` : 'Clients'}</h1>
          <p>
            ${
              data
                ? softwareOf(entries)
                    .slice(0, 8)
                    .map(([name, number]) => `${exact(number)} × ${name}`)
                    .join(', ') || 'Kafka clients appear here as soon as they connect.'
                : (error?.message ?? 'Loading…')
            }
          </p>
          ${
            data?.missingBrokers.length
              ? html`<p class="t-warn" role="status">Brokers without a response: ${data.missingBrokers.join(', ')}</p>`
              : nothing
          }
        </section>
        <label class="filter"
          ><span class="hidden">Filter</span
          ><input
            data-filter
            type="search"
            placeholder="Client, host, user or software"
            .value=${filter}
            spellcheck="false"
            @input=${(/** @type {any} */ event) => {
              filter = event.target.value;
              app.update();
            }}
        /></label>
        ${usage.length ? usageTable(usage) : nothing}
        ${
          shown.length
            ? html`<table>
                <thead>
                  <tr>
                    <th>Connected clients</th>
                    <th class="num wide">Connections</th>
                    <th class="wide">Brokers</th>
                    <th class="num">Last request</th>
                  </tr>
                </thead>
                <tbody>
                  ${repeat(
                    shown.slice(0, ROWS),
                    it => JSON.stringify(it.client),
                    it =>
                      html`<tr>
                        <td class="cut">${client(it.client)}</td>
                        <td class="num dim wide">${exact(it.connections)}</td>
                        <td class="dim wide">${it.brokers.join(', ')}</td>
                        <td class="num dim" title=${utc(it.lastRequestAt)}>
                          ${duration(Math.max(0, now - it.lastRequestAt))} ago
                        </td>
                      </tr>`,
                  )}
                </tbody>
              </table>`
            : nothing
        }
        ${shown.length > ROWS ? html`<p class="faint">and ${exact(shown.length - ROWS)} more</p>` : nothing}`;
    },
  };
}
