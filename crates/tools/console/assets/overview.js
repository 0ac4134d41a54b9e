// @ts-check
/** The first page: the state of the cluster, its throughput, and the worst of everything. */
import { html, nothing } from './view.js';
import { call, path, query } from './api.js';
import { app, read, resource } from './state.js';
import { bytes, count, exact, latency, short } from './format.js';
import { heading, mark, replicas, spark } from './charts.js';
import { firstClient, startCommand, startView } from './start.js';
import { awaitsVerdict, eventSource, readHistory } from './events.js';
import { isBehind, lagCell } from './groups.js';
import { figure } from './topics.js';
import { problemList, stopCell } from './problems.js';
import { throughputChart, trends } from './throughput.js';

const SHOWN_MS = 15 * 60 * 1000;
/** The number of brokers with a trend. Each one needs a request. */
const TRENDS_MAX = 12;

/** @typedef {ReturnType<typeof trends>} Trends */
const trendHead = html`<th class="trend"><span class="hidden">Last 15 minutes</span></th>`;

/** Without an answer, the user may not see the metadata nodes. @param {any} overview @param {Trends} load */
const nodes = ({ answer, nodes, brokers }, load) =>
  html`<section>
    <table class="nodes">
      <thead>
        <tr>
          <th>Nodes</th>
          <th><span class="hidden">Role</span></th>
          <th class="num">p99</th>
          <th class="num">Can stop</th>
          ${trendHead}
        </tr>
      </thead>
      <tbody>
        ${(answer ? nodes : []).map(
          (/** @type {any} */ node) =>
            html`<tr>
              <td>
                <a data-row href="/quorum"><b>${node.nodeId ?? '?'}</b></a>
              </td>
              <td class="dim" colspan="2">
                <span class="say"
                  >${node.error ? mark('bad') : nothing}${
                    node.error ? 'does not work' : node.state === 'LEADER' ? 'controller' : 'quorum follower'
                  }</span
                >
              </td>
              ${stopCell(`metadata node ${node.nodeId}`)}
              <td class="trend"></td>
            </tr>`,
        )}
        ${brokers.map(
          (/** @type {any} */ broker) =>
            html`<tr>
              <td>
                <a data-row href=${`/brokers/${broker.brokerId}`}><b>${broker.brokerId}</b></a>
              </td>
              <td class="cut dim">
                <span class="say"
                  >${broker.status !== 'ONLINE' ? mark('bad') : broker.isSilent ? mark('warn') : nothing}${
                    broker.status !== 'ONLINE'
                      ? broker.status
                      : broker.isSilent
                        ? 'no response'
                        : `leads ${count(broker.leaderPartitions, 'partition')}`
                  }</span
                >
              </td>
              <td class="num">${latency(broker.produceP99Ms)}</td>
              ${stopCell(`broker ${broker.brokerId}`)}
              <td class="trend">${spark(load.of(broker.brokerId))}</td>
            </tr>`,
        )}
      </tbody>
    </table>
  </section>`;

/** @param {any} groups @param {Trends} lag */
const groups = (groups, lag) =>
  html`<section>
    <table>
      <thead>
        <tr>
          <th>Groups by lag</th>
          <th class="num">Lag</th>
          <th class="num">Records</th>
          ${trendHead}
        </tr>
      </thead>
      <tbody>
        ${groups.top.map(
          (/** @type {any} */ group) =>
            html`<tr>
              <td class="cut"><a data-row href=${path`/groups/${group.groupId}`}>${group.groupId}</a></td>
              ${lagCell(group)}
              <td class="num dim">${exact(group.lag)}</td>
              <td class="trend">${spark(lag.of(group.groupId), isBehind(group))}</td>
            </tr>`,
        )}
        ${
          groups.total > groups.top.length
            ? html`<tr>
                <td colspan="4">
                  <a class="dim" href="/groups">${count(groups.total - groups.top.length, 'other')}</a>
                </td>
              </tr>`
            : nothing
        }
        ${
          groups.total !== 0
            ? nothing
            : html`<tr>
                <td class="dim" colspan="4">No consumer groups yet.</td>
              </tr>`
        }
      </tbody>
    </table>
  </section>`;

/** @param {any} topics @param {Trends} rate */
const topics = (topics, rate) =>
  html`<section>
    <table>
      <thead>
        <tr>
          <th>Topics by throughput</th>
          <th class="num">Records/s</th>
          <th class="num">Size</th>
          ${trendHead}
        </tr>
      </thead>
      <tbody>
        ${topics.top.map(
          (/** @type {any} */ topic) =>
            html`<tr>
              <td class="cut">
                <span class="say"
                  >${topic.offline ? mark('bad') : topic.underReplicated ? mark('warn') : nothing}<a
                    data-row
                    href=${path`/topics/${topic.topicName}`}
                    >${topic.topicName}</a
                  ></span
                >
              </td>
              <td class="num" title="average of the last 10 s">${figure(topic, short(topic.recordsIn))}</td>
              <td class="num dim">${figure(topic, bytes(topic.sizeBytes))}</td>
              <td class="trend">${spark(rate.of(topic.topicName))}</td>
            </tr>`,
        )}
        ${
          topics.total > topics.top.length
            ? html`<tr>
                <td colspan="4">
                  <a class="dim" href="/topics">${count(topics.total - topics.top.length, 'other')}</a>
                </td>
              </tr>`
            : nothing
        }
      </tbody>
    </table>
  </section>`;

/** The replicas of all partitions by broker. */
export function replicaMap() {
  let internal = false;
  const map = resource(() => call(`/api/v1/lists/replicas${query({ internal })}`));
  const toggle = () => {
    internal = !internal;
    map.refresh();
  };
  return {
    /** The map changes only with the metadata. */
    isOutdated: () => Boolean(map.error) || map.data?.version !== app.overview?.version,
    refresh: map.refresh,
    view: () =>
      map.data && app.overview?.topics.partitions
        ? html`<section>
            <div class="head filters">
              <h2>Replicas of ${count(map.data.brokers[0]?.[1].length ?? 0, 'partition')}</h2>
              ${
                app.overview.topics.internal
                  ? html`<label class="dim note"
                      ><input type="checkbox" .checked=${internal} @change=${toggle} /> Show internal topics</label
                    >`
                  : nothing
              }
              <span class="right note legend"
                ><i class="leads"></i>leader <i class="follows"></i>in sync <i class="lacks"></i>not in sync</span
              >
            </div>
            ${replicas(map.data)}
          </section>`
        : nothing,
  };
}

/**
 * Whether the cluster has no topics, but can create one. Other problems do not hide the first steps.
 * @param {any} overview
 */
const isNew = overview =>
  overview?.topics.total === 0 &&
  overview.brokers.some((/** @type {any} */ it) => it.status === 'ONLINE') &&
  !overview.problems.some((/** @type {any} */ it) => it.kind === 'NO_CONTROLLER');

/** @returns {import('./state.js').Page} */
export function overviewPage() {
  const chart = throughputChart(SHOWN_MS);
  const source = eventSource();
  const map = replicaMap();
  const history = resource(async () => (await readHistory({ limit: 50 })).events);
  const load = trends('broker', () =>
    (app.overview?.brokers ?? []).slice(0, TRENDS_MAX).map((/** @type {any} */ it) => it.brokerId),
  );
  const lag = trends('group', () => (app.overview?.groups.top ?? []).map((/** @type {any} */ it) => it.groupId));
  const rate = trends('topic', () => (app.overview?.topics.top ?? []).map((/** @type {any} */ it) => it.topicName));
  const refresh = async () => {
    const parts = isNew(app.overview)
      ? [firstClient]
      : [
          chart,
          ...(map.isOutdated() ? [map, history] : awaitsVerdict(history.data ?? []) ? [history] : []),
          source,
          load,
          lag,
          rate,
        ];
    await Promise.all(parts.map(part => part.refresh()));
  };
  return {
    title: 'Overview',
    section: '/',
    interval: 2000,
    loads: 'later',
    refresh,
    command: () => (isNew(app.overview) ? startCommand() : read('/api/v1/overview', 'dmq cluster status')),
    view() {
      const { overview } = app;
      if (!overview) return html`<section class="answer"><h1>Connecting to the cluster…</h1></section>`;
      if (isNew(overview)) return startView();
      const { answer } = overview;
      return html`<section class="answer">
          ${heading(answer?.text ?? 'This page shows only the topics and groups that you may see.')}
          <p>${answer?.detail ?? ''}</p>
          ${problemList(overview.problems)}
        </section>
        ${chart.view(source.merge(history.data ?? []))}
        <div class="cols three">
          ${nodes(overview, load)}${groups(overview.groups, lag)}${topics(overview.topics, rate)}
        </div>
        ${map.view()}`;
    },
  };
}
