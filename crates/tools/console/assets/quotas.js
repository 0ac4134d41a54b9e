// @ts-check
/** The quotas, and the clients that they throttle. */
import { html, nothing, repeat } from './view.js';
import { call } from './api.js';
import { app, change, openForm, read, resource } from './state.js';
import { mark } from './charts.js';
import { capital, count, exact, names, shell } from './format.js';
import { readPolicy } from './grants.js';
import { failure, withoutData } from './refusal.js';

export const QUOTAS = '/api/v1/metadata/quotas';
const ROWS = 200;
const DEFAULT = '<default>';
const FOR_ADDRESSES = 'connection_creation_rate';
/** @type {Record<string, string>} */
const MEANINGS = {
  producer_byte_rate: 'written bytes',
  consumer_byte_rate: 'read bytes',
  request_percentage: 'time of one thread',
  controller_mutation_rate: 'created and deleted partitions',
  [FOR_ADDRESSES]: 'new connections',
};
/** The parts of an entity, with their nouns and options of `dmq quota`. */
const PARTS = /** @type {const} */ ([
  ['user', 'user', '--for'],
  ['clientId', 'client', '--client-id'],
  ['ip', 'address', '--ip'],
]);
/** @type {[string, number][]} */
const BYTE_UNITS = [
  ['GB', 1e9],
  ['GiB', 2 ** 30],
  ['MB', 1e6],
  ['MiB', 2 ** 20],
  ['kB', 1e3],
  ['KiB', 2 ** 10],
  ['B', 1],
];

/** @typedef {{user?: string, clientId?: string, ip?: string}} Entity */
/** @typedef {{entity: Entity, quota: string, value: number}} Limit */

/** `user alice, each client`. @param {Entity} entity */
export const clientsOf = entity =>
  PARTS.filter(([part]) => entity[part] !== undefined)
    .map(([part, noun]) => (entity[part] === DEFAULT ? `each ${noun}` : `${noun} ${entity[part] || 'without an id'}`))
    .join(', ');

/** The exact value with its unit, as the cluster accepts it: `1MB/s`. @param {{quota: string, value: number}} limit */
export function limitText({ quota, value }) {
  if (quota === 'request_percentage') return `${value}%`;
  const [unit, size] = (quota.endsWith('_byte_rate') && BYTE_UNITS.find(([, size]) => value % size === 0)) || ['', 1];
  return `${value / size}${unit}/s`;
}

const optionsOf = (/** @type {Entity} */ entity) =>
  PARTS.flatMap(([part, , option]) => (entity[part] === undefined ? [] : [`${option} ${shell(entity[part])}`])).join(
    ' ',
  );

/** Sets a new quota, or changes `limit`. @param {Limit} [limit] @returns {import('./state.js').Action} */
export function setQuota(limit) {
  const isForAddress = (/** @type {Record<string, string>} */ values) => values.quota === FOR_ADDRESSES;
  /** @param {Record<string, string>} values */
  const body = values => {
    const { user, clientId, ip, quota, value } = values;
    const entity =
      limit?.entity ??
      (isForAddress(values) ? { ip: ip || undefined } : { user: user || undefined, clientId: clientId || undefined });
    return { entity, limits: { [limit?.quota ?? quota]: value.trim() } };
  };
  const value = {
    name: 'value',
    label: 'Limit',
    value: limit && limitText(limit),
    hint: 'on each broker, such as 1MB/s, 50% or 20/s',
  };
  return {
    title: limit ? `Change ${limit.quota} of ${clientsOf(limit.entity)}` : 'Set a quota',
    text: limit ? undefined : `Name a user, a client id or both. ${DEFAULT} stands for each one without its own quota.`,
    fields: limit
      ? [value]
      : [
          { name: 'quota', label: 'Quota', options: Object.keys(MEANINGS) },
          value,
          {
            name: 'user',
            label: 'User',
            optional: true,
            suggestions: [DEFAULT],
            when: values => !isForAddress(values),
          },
          {
            name: 'clientId',
            label: 'Client id',
            optional: true,
            suggestions: [DEFAULT],
            when: values => !isForAddress(values),
          },
          { name: 'ip', label: 'IP address', suggestions: [DEFAULT], when: isForAddress },
        ],
    button: 'Set quota',
    command(values) {
      const request = body(values);
      return change(
        'PATCH',
        QUOTAS,
        request,
        `dmq quota set ${optionsOf(request.entity) || '--for USER'} ${shell(Object.entries(request.limits)[0].join('='))}`,
      );
    },
    async submit(values) {
      const request = body(values);
      await call(QUOTAS, { method: 'PATCH', body: request });
      return `Set the quota of ${clientsOf(request.entity)}.`;
    },
  };
}

/** @param {Limit} limit @returns {import('./state.js').Action} */
function removeQuota({ entity, quota }) {
  const body = { entity, limits: { [quota]: null } };
  return {
    title: `Remove ${quota} of ${clientsOf(entity)}`,
    text: 'If a less specific quota exists, it applies to these clients.',
    fields: [],
    button: 'Remove',
    command: () => change('PATCH', QUOTAS, body, `dmq quota delete ${optionsOf(entity)} ${quota}`),
    async submit() {
      await call(QUOTAS, { method: 'PATCH', body });
      return 'Removed the quota.';
    },
  };
}

/** @param {URLSearchParams} search @returns {import('./state.js').Page} */
export function quotasPage(search) {
  let filter = search.get('filter') ?? '';
  /** @type {ReturnType<typeof resource<Limit[]>>} */
  const list = resource(async () =>
    (await call(QUOTAS)).quotas.flatMap((/** @type {any} */ { entity, limits }) =>
      Object.entries(limits).map(([quota, value]) => ({ entity, quota, value })),
    ),
  );
  const clients = resource(() => call('/api/v1/connections'));
  const policy = resource(readPolicy);
  const row = (/** @type {Limit} */ it) =>
    html`<tr>
      <td class="wrap">${clientsOf(it.entity)}<small class="narrow faint"> ${MEANINGS[it.quota]}</small></td>
      <td class="wide">${MEANINGS[it.quota]} <code class="faint">${it.quota}</code></td>
      <td class="num">${limitText(it)}</td>
      <td class="actions">
        <button class="plain link" @click=${() => openForm(setQuota(it))}>Change…</button>
        <button class="plain link" @click=${() => openForm(removeQuota(it))}>Remove…</button>
      </td>
    </tr>`;
  return {
    title: 'Quotas',
    section: '/quotas',
    interval: 3000,
    async refresh() {
      await list.refresh();
      if (list.data) await Promise.all([list.data.length && clients.refresh(), policy.data || policy.refresh()]);
    },
    command: () => read(QUOTAS, 'dmq quota list'),
    view() {
      const { data, error } = list;
      if (!data) return withoutData('Quotas', error);
      const current = data.length && !clients.error ? clients.data : null;
      /** @type {{entity: Entity, quota: string, brokers: number[]}[]} */ const throttled = current?.throttled ?? [];
      const who = [...new Set(throttled.map(it => clientsOf(it.entity)))];
      const shown = data.filter(it => clientsOf(it.entity).toLowerCase().includes(filter.toLowerCase()));
      const headline = !data.length
        ? 'No client has a quota.'
        : !current
          ? `The cluster has ${count(data.length, 'quota')}.`
          : who.length
            ? `${capital(names(who))} ${who.length > 1 ? 'are' : 'is'} throttled.`
            : 'No client is throttled.';
      return html`<section class="answer">
          <div class="acts"><button class="main" @click=${() => openForm(setQuota())}>Set a quota…</button></div>
          <h1>${headline}</h1>
          <p>
            ${
              data.length
                ? 'A client counts as throttled if a broker has made it wait in the last 10 s.'
                : 'A quota keeps one client from slowing down the others.'
            }
            Each broker applies the quotas separately.
            ${
              policy.data?.authorization === 'off'
                ? html`This cluster requires no login, so clients are the user ANONYMOUS: limit client ids, or start it
                    with <code>dmq up --secure</code>.`
                : nothing
            }
          </p>
          ${
            throttled.length
              ? html`<ul class="problems">
                  ${throttled
                    .slice(0, 20)
                    .map(
                      it =>
                        html`<li>
                          ${mark('warn')}<span
                            >${capital(clientsOf(it.entity))} waits for the quota of ${MEANINGS[it.quota]} on broker
                            ${names(it.brokers)}.</span
                          >
                        </li>`,
                    )}
                </ul>`
              : nothing
          }
          ${
            current?.missingBrokers.length
              ? html`<p class="t-warn" role="status">
                  Brokers without a response: ${current.missingBrokers.join(', ')}
                </p>`
              : nothing
          }
        </section>
        ${failure(error ?? (data.length ? clients.error : null))}
        ${
          data.length
            ? html`<label class="filter"
                ><span class="hidden">Filter</span
                ><input
                  data-filter
                  type="search"
                  placeholder="User, client id or address"
                  .value=${filter}
                  spellcheck="false"
                  @input=${(/** @type {any} */ event) => {
                    filter = event.target.value;
                    app.update();
                  }}
              /></label>`
            : html`<pre class="command">dmq quota set --for alice producer_byte_rate=1MB/s</pre>`
        }
        ${
          shown.length
            ? html`<table>
                <thead>
                  <tr>
                    <th>Clients</th>
                    <th class="wide">Quota</th>
                    <th class="num">Limit</th>
                    <th><span class="hidden">Actions</span></th>
                  </tr>
                </thead>
                <tbody>
                  ${repeat(shown.slice(0, ROWS), it => JSON.stringify([it.entity, it.quota]), row)}
                </tbody>
              </table>`
            : nothing
        }
        ${shown.length > ROWS ? html`<p class="faint">and ${exact(shown.length - ROWS)} more</p>` : nothing}`;
    },
  };
}
