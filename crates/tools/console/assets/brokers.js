// @ts-check
/** All brokers, and one broker with its settings. */
import { html, nothing, repeat } from './view.js';
import { path } from './api.js';
import { app, openForm, read, resource } from './state.js';
import { address, bytes, capital, count, exact, latency, moment, shell, short } from './format.js';
import { mark, spark, timeline } from './charts.js';
import { linkMatrix, writePath } from './delays.js';
import { brokerButtons, drain, rebalance } from './moves.js';
import { replicaMap } from './overview.js';
import { causeOf, problemList, stopCell, stopOf } from './problems.js';
import { choose, trend, trends } from './throughput.js';
import { eventTable } from './timeline.js';
import { readHistory } from './events.js';
import { settingsTable } from './settings.js';

/** The number of brokers with a trend. Each one needs a request. */
const TRENDS_MAX = 30;

/** @param {{status: string, isSilent: boolean, isDemoted: boolean}} broker */
const statusOf = ({ status, isSilent, isDemoted }) =>
  isSilent ? 'no response' : isDemoted && status === 'ONLINE' ? 'demoted' : status;

/** The problems of one broker, or of all, with their consequences. @param {string} [id] */
function problemsOf(id) {
  const isOwn = (/** @type {any} */ it) =>
    it && !it.kind.startsWith('GROUP_') && (id ? it.subject === `broker ${id}` : /^broker \d/.test(it.subject));
  return (app.overview?.problems ?? []).filter((/** @type {any} */ it) => isOwn(it) || isOwn(causeOf(it)));
}

/** Tooltips are not enough for a reason that contradicts "can stop". @param {any[]} brokers */
const outages = brokers =>
  brokers
    .map(it => stopOf(`broker ${it.brokerId}`))
    .filter(stop => stop?.answer === 'WITH_OUTAGE')
    .map(
      stop =>
        html`<p class="caption">
          <span class="t-warn">Stopping ${stop.process} causes an outage:</span> ${stop.reason}.
        </p>`,
    );

/** @returns {import('./state.js').Page} */
export function brokersPage() {
  const map = replicaMap();
  const load = trends('broker', () =>
    (app.overview?.brokers ?? []).slice(0, TRENDS_MAX).map((/** @type {any} */ it) => it.brokerId),
  );
  return {
    title: 'Brokers',
    section: '/brokers',
    interval: 2000,
    refresh: async () => {
      await Promise.all([map.isOutdated() && map.refresh(), load.refresh()]);
    },
    command: () => read('/api/v1/metadata/brokers', 'dmq broker list'),
    view() {
      const brokers = app.overview?.brokers ?? [];
      const summary = app.overview?.brokersSummary;
      return html`<section class="answer">
          <div class="acts">
            <button @click=${() => openForm(drain())}>Drain…</button
            ><button @click=${() => openForm(rebalance())}>Rebalance…</button>
          </div>
          <h1>${summary?.text ?? (app.overview ? 'Brokers' : 'Loading…')}</h1>
          <p>${summary?.detail} Rates are averages of the last 10 s.</p>
          ${problemList(problemsOf())}
        </section>
        <section>
          <table>
            <thead>
              <tr>
                <th>Broker</th>
                <th>Status</th>
                <th class="num">Records/s</th>
                <th class="wide"><span class="hidden">Last 15 minutes</span></th>
                <th class="num wide">Written/s</th>
                <th class="num wide">Sent/s</th>
                <th class="num wide">p99</th>
                <th class="num wide">Logs</th>
                <th class="num">Disk free</th>
                <th class="num wide">Leads</th>
                <th class="num wide">Replicas</th>
                <th class="num">Can stop</th>
              </tr>
            </thead>
            <tbody>
              ${repeat(
                brokers,
                (/** @type {any} */ it) => it.brokerId,
                (/** @type {any} */ it) =>
                  html`<tr>
                    <td>
                      <a data-row href=${`/brokers/${it.brokerId}`}><b>${it.brokerId}</b></a>
                    </td>
                    <td>
                      <span class="say"
                        >${mark(it.status !== 'ONLINE' ? 'bad' : it.isSilent || it.isDemoted ? 'warn' : 'ok')}${statusOf(it)}</span
                      >
                    </td>
                    <td class="num">${short(it.recordsIn)}</td>
                    <td class="wide">${spark(load.of(it.brokerId))}</td>
                    <td class="num dim wide">${bytes(it.bytesIn)}</td>
                    <td class="num dim wide">${bytes(it.bytesOut)}</td>
                    <td class="num wide">${latency(it.produceP99Ms)}</td>
                    <td class="num dim wide">${bytes(it.sizeBytes)}</td>
                    <td class="num">
                      ${bytes(it.diskFreeBytes)}${it.diskBytes ? html`<span class="faint wide"> of ${bytes(it.diskBytes)}</span>` : nothing}
                    </td>
                    <td class="num dim wide">${exact(it.leaderPartitions)}</td>
                    <td class="num dim wide">${exact(it.replicaPartitions)}</td>
                    ${stopCell(`broker ${it.brokerId}`)}
                  </tr>`,
              )}
            </tbody>
          </table>
          ${outages(brokers)}
        </section>
        <div class="cols start">${writePath(brokers)}${linkMatrix(brokers)}</div>
        ${map.view()}`;
    },
  };
}

/** @param {any} broker @param {any} stop */
function headline({ brokerId: id, status }, stop) {
  if (status === 'OFFLINE') return `Broker ${id} is OFFLINE.`;
  if (stop?.answer === 'YES') return `Broker ${id} can be stopped now.`;
  if (stop?.answer === 'WITH_OUTAGE')
    return html`Broker ${id} can be stopped, but <span class="t-warn">with an outage</span>.`;
  return stop?.answer === 'NO' ? `Do not stop broker ${id} now.` : `Broker ${id}`;
}

/** @param {string} id @returns {import('./state.js').Page} */
export function brokerPage(id) {
  const settings = settingsTable({ broker: id });
  const history = resource(async () => (await readHistory({ limit: 20, broker: id })).events);
  const load = resource(() => trend('broker', id));
  return {
    title: id,
    section: '/brokers',
    parent: '/brokers',
    interval: 5000,
    refresh: async () => {
      await Promise.all([settings.refresh(), history.refresh(), load.refresh()]);
    },
    command: () => read(path`/api/v1/metadata/brokers/${id}`, `dmq broker describe ${shell(id)}`),
    view() {
      const broker = app.overview?.brokers.find((/** @type {any} */ it) => String(it.brokerId) === id);
      const stop = stopOf(`broker ${id}`);
      if (!broker)
        return html`<section class="answer">
          <h1>${app.overview ? `There is no broker ${id}.` : 'Loading…'}</h1>
        </section>`;
      const facts = [
        ['Status', statusOf(broker)],
        ['REST API', address(broker.url)],
        ['Kafka', broker.kafka ?? '–'],
        ['Rack', broker.rack ?? '–'],
        ['Leads', count(broker.leaderPartitions, 'partition')],
        ['Replicas', exact(broker.replicaPartitions)],
        ['Logs on disk', bytes(broker.sizeBytes)],
        ['Disk free', broker.diskBytes ? `${bytes(broker.diskFreeBytes)} of ${bytes(broker.diskBytes)}` : '–'],
        ['Records/s', short(broker.recordsIn)],
        ['Produce p99', latency(broker.produceP99Ms)],
        ...(broker.lastHeartbeat ? [['Last heartbeat', moment(broker.lastHeartbeat)]] : []),
      ];
      return html`<section class="answer">
          <div class="acts">
            ${brokerButtons({
              brokerId: broker.brokerId,
              cordoned: Boolean(
                settings.list.data?.settings.some(it => it.name === 'cordoned.log.dirs' && it.value === '*'),
              ),
            })}
          </div>
          <h1>${headline(broker, stop)}</h1>
          ${
            stop && broker.status !== 'OFFLINE' ? html`<p>${capital(stop.reason)}.</p>` : nothing
          }${problemList(problemsOf(stop?.answer === 'NO' ? undefined : id))}
        </section>
        <div class="cols two">
          <section>
            <h2>State</h2>
            <table class="pairs">
              <tbody>
                ${facts.map(
                  ([name, value]) =>
                    html`<tr>
                      <th scope="row">${name}</th>
                      <td>${value}</td>
                    </tr>`,
                )}
              </tbody>
            </table>
          </section>
          <div class="stack">
            <section>
              ${
                load.data && load.data.values.length > 1
                  ? html`<div class="head"><h2>Records written per second</h2></div>
                      ${timeline({
                        ...load.data,
                        first: load.data.values,
                        label: 'Records per second',
                        format: short,
                        markers: [],
                        choose,
                      })}`
                  : nothing
              }
            </section>
            ${writePath(app.overview.brokers, broker)}
          </div>
        </div>
        <section>${settings.view()}</section>
        ${
          history.data?.length
            ? html`<section>
                <h2>Changes</h2>
                ${eventTable(history.data)}
              </section>`
            : nothing
        }`;
    },
  };
}
