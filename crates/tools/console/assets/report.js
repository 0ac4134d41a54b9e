// @ts-check
/** The events of a period, for printing: throughput, outages, and the changes that people made. */
import { html, nothing } from './view.js';
import { ApiError, call, path, query } from './api.js';
import { app, read, resource } from './state.js';
import { bytes, count, duration, exact, latency, moment, parseMoment, short } from './format.js';
import { heading } from './charts.js';
import { elections, milliseconds } from './elections.js';
import { electionEvent, readHistory } from './events.js';
import { eventTable, historyTabs } from './timeline.js';

/** @typedef {import('./events.js').Entry} Entry */
/** @typedef {{name: string, count: number, total: number, longest: number, last: number}} Outages */

/** @type {Record<string, number>} */ const PERIODS = {
  'last hour': 3600e3,
  'last 24 hours': 86400e3,
  'last 7 days': 7 * 86400e3,
};
const PAGE = 1000;
const PAGES_MAX = 20;
const ROWS = 20;
/** The temporary topics of drills and benchmarks, whose outages affect no user. */
const TEMPORARY = /^(drill|bench)-(.*-)?([0-9a-f]{8}|\d{13}|[0-9a-f]{32})\b/;

/** Measures how long each thing was in a bad state within a period. @param {number} from @param {number} end */
function stopwatch(from, end) {
  /** @type {Map<string, number>} */ const since = new Map();
  /** @type {Map<string, Outages>} */ const found = new Map();
  const stop = (/** @type {string} */ name, /** @type {number} */ time) => {
    const start = since.get(name);
    if (start === undefined) return;
    since.delete(name);
    if (time < from) return;
    const outages = found.get(name) ?? { name, count: 0, total: 0, longest: 0, last: 0 };
    const length = Math.max(0, time - Math.max(from, start));
    found.set(name, {
      name,
      count: outages.count + 1,
      total: outages.total + length,
      longest: Math.max(outages.longest, length),
      last: start,
    });
  };
  return {
    /** @param {string} name @param {boolean} isBad @param {number} time */
    set(name, isBad, time) {
      if (!isBad) stop(name, time);
      else if (!since.has(name)) since.set(name, time);
    },
    /** Ends the outages of all names with a prefix. @param {string} prefix @param {number} time */
    remove(prefix, time) {
      for (const name of since.keys()) if (name.startsWith(prefix)) stop(name, time);
    },
    /** The worst come first. @returns {Outages[]} */
    finish() {
      for (const name of [...since.keys()]) stop(name, end);
      return [...found.values()].sort((a, b) => b.total - a.total || a.name.localeCompare(b.name));
    },
  };
}

/**
 * @param {Entry[]} all The oldest is the first. Outages can begin before `from`.
 * @param {number} end
 * @param {number} [from]
 */
export function summarize(all, end, from = 0) {
  const brokers = stopwatch(from, end);
  const partitions = stopwatch(from, end);
  const entries = all.filter(entry => entry.time <= end);
  for (const { kind, time, after } of entries) {
    if (kind === 'BROKER_STATUS_CHANGED') brokers.set(`broker ${after.brokerId}`, after.status === 'OFFLINE', time);
    // A broker that is OFFLINE until its first start has no outage.
    if (kind === 'BROKER_REGISTERED' && after.broker.status !== 'OFFLINE')
      brokers.set(`broker ${after.broker.brokerId}`, false, time);
    if (kind === 'BROKER_REMOVED') brokers.set(`broker ${after.brokerId}`, false, time);
    if (kind === 'TOPIC_DELETED') partitions.remove(`${after.topicName}:`, time);
    if (kind === 'PARTITIONS_CHANGED' && !TEMPORARY.test(after.topicName))
      for (const { id, leader } of after.partitions) partitions.set(`${after.topicName}:${id}`, leader == null, time);
  }
  return {
    brokers: brokers.finish(),
    partitions: partitions.finish(),
    people: entries.filter(entry => entry.time >= from && entry.author.startsWith('User:')).reverse(),
  };
}

/**
 * Changes before a version, the newest first. A page never splits the changes of a version.
 * @param {number} [before]
 */
async function historyPage(before) {
  /** @type {Entry[]} */ const found = await call(`/api/v1/metadata/history${query({ limit: PAGE, before })}`);
  if (found.length < PAGE) return { entries: found, isLast: true };
  const complete = found.filter(entry => entry.version > found[found.length - 1].version);
  return { entries: complete.length ? complete : found, isLast: false };
}

/** All changes since a time and some earlier ones, the oldest first. @param {number} from */
async function history(from) {
  /** @type {Entry[]} */ let entries = [];
  for (let page = 0; page < PAGES_MAX; page++) {
    const { entries: found, isLast } = await historyPage(entries.at(-1)?.version);
    entries = [...entries, ...found];
    if (isLast || found[found.length - 1].time < from) return { entries: entries.reverse(), isComplete: true };
  }
  return { entries: entries.reverse(), isComplete: false };
}

/** @param {string} title @param {Outages[]} rows @param {(name: string) => string} link */
const table = (title, rows, link) =>
  html`<section>
    <h2>${title}</h2>
    <table>
      <thead>
        <tr>
          <th>Name</th>
          <th class="num">Times</th>
          <th class="num">Total</th>
          <th class="num">Longest</th>
          <th class="num wide">Last</th>
        </tr>
      </thead>
      <tbody>
        ${rows.slice(0, ROWS).map(
          it =>
            html`<tr>
              <td><a data-row href=${link(it.name)}>${it.name}</a></td>
              <td class="num">${exact(it.count)}</td>
              <td class="num">${duration(it.total)}</td>
              <td class="num">${duration(it.longest)}</td>
              <td class="num dim wide">${moment(it.last)}</td>
            </tr>`,
        )}
      </tbody>
    </table>
    ${rows.length > ROWS ? html`<p class="faint">and ${exact(rows.length - ROWS)} more</p>` : nothing}
  </section>`;

/** The median, the 99th percentile and the maximum of the known values. @param {(number | null)[]} values */
export function percentiles(values) {
  const known = values.filter(value => value != null).sort((a, b) => a - b);
  return [0.5, 0.99, 1].map(share => known[Math.ceil(share * known.length) - 1]);
}

/** @type {[string, string, (value: number) => string][]} */
const MEASURES = [
  ['recordsIn', 'Records written per second', short],
  ['bytesIn', 'Written per second', bytes],
  ['bytesOut', 'Read per second', bytes],
  ['produceP99Ms', 'Produce latency, p99', latency],
];

/** @param {any} series */
const throughput = series =>
  html`<section>
    <div class="head">
      <h2>Throughput since ${moment(series.from)}</h2>
      <span class="right note wide">averages of 10 s; the console keeps one hour</span>
    </div>
    <table>
      <thead>
        <tr>
          <th><span class="hidden">Measure</span></th>
          <th class="num">Median</th>
          <th class="num">p99</th>
          <th class="num">Maximum</th>
        </tr>
      </thead>
      <tbody>
        ${MEASURES.map(
          ([name, text, format]) =>
            html`<tr>
              <td class="cut">${text}</td>
              ${percentiles(series[name]).map(value => html`<td class="num">${format(value)}</td>`)}
            </tr>`,
        )}
      </tbody>
    </table>
  </section>`;

/** The values of a series before a time. @param {any} series @param {number} end */
const seriesUntil = (series, end) => ({
  ...series,
  ...Object.fromEntries(
    MEASURES.map(([name]) => [name, series[name].slice(0, Math.max(0, Math.ceil((end - series.from) / series.step)))]),
  ),
});

/** Opens the report of the period in the form. @param {any} event */
function choosePeriod(event) {
  event.preventDefault();
  const { elements } = event.target;
  const now = app.overview?.time ?? Date.now();
  // So 22:00 to 06:00 is the last night.
  const to = Math.min(now, parseMoment(elements.to.value, now));
  const from = parseMoment(elements.from.value, to);
  if (from < to) return app.go(`/report${query({ from, to })}`);
  app.notice = 'Enter a start and a later end, such as 22:00 and 06:00, or 2026-12-01 22:00.';
  app.update();
}

const periodForm = html`<form class="panel bar" @submit=${choosePeriod}>
  <label>From <input name="from" placeholder="22:00" autocomplete="off" required /></label>
  <label>to <input name="to" placeholder="06:00" autocomplete="off" required /></label><button>Show</button>
</form>`;

/** @param {URLSearchParams} [search] @returns {import('./state.js').Page} */
export function reportPage(search) {
  const from = Number(search?.get('from'));
  const to = Number(search?.get('to'));
  const isFixed = from > 0 && to > from;
  let period = 'last 24 hours';
  const report = resource(async () => {
    const end = isFixed ? to : (app.overview?.time ?? Date.now());
    const start = isFixed ? from : end - PERIODS[period];
    const earlier = 2 * start - end;
    const [{ entries, isComplete: hasBefore }, events, series] = await Promise.all([
      history(earlier),
      call('/api/v1/raft/events').catch(() => []),
      call(`/api/v1/series?from=${start}`).catch(() => null),
    ]);
    const isComplete = hasBefore || entries[0].time < start;
    if (!isComplete && entries[0].time > end)
      throw new ApiError('There were too many changes after this period.', 'TOO_MANY_CHANGES', 0);
    const summary = summarize(entries, end, start);
    const [newest] = summary.people;
    const changes = newest
      ? (await readHistory({ author: 'User:', fromTime: start, before: newest.version + 1 })).events
      : [];
    return {
      ...summary,
      changes,
      series: series && isFixed ? seriesUntil(series, end) : series,
      isComplete,
      since: isComplete ? start : entries[0].time,
      before: hasBefore ? summarize(entries, start, earlier) : null,
      elections: elections(events).filter(it => it.to / 1000 >= start && (!isFixed || it.from / 1000 <= end)),
    };
  });
  /**
   * The elections, and the outages of the period before.
   * @param {{before: {partitions: Outages[], brokers: Outages[]} | null, elections:
   * import('./elections.js').Election[]}} data
   */
  const comparison = ({ before, elections: all }) => {
    const gaps = all.filter(it => it.hasGap).map(it => it.to - it.from);
    return `${
      gaps.length
        ? `The controller changed ` +
          `${gaps.length === 1 ? 'once' : `${gaps.length} times`}, ` +
          (`which delayed metadata changes by up ` + `to ${milliseconds(Math.max(...gaps))}`)
        : 'The controller did not change'
    }. ${
      before
        ? `In the period before, ${count(before.brokers.length, 'broker')} went ` +
          `offline and ${count(before.partitions.length, 'partition')} had no leader.`
        : ''
    }`;
  };
  const headline = (/** @type {{partitions: Outages[], brokers: Outages[]}} */ { partitions, brokers }) => {
    if (partitions.length)
      return (
        `${count(partitions.length, 'partition')} had no leader for up to ` +
        `${duration(Math.max(...partitions.map((/** @type {Outages} */ it) => it.longest)))}.`
      );
    return brokers.length
      ? `${count(brokers.length, 'broker')} went offline, but every partition always had a leader.`
      : 'All brokers were online, and every partition had a leader.';
  };
  return {
    title: 'Report',
    section: '/timeline',
    parent: '/timeline',
    refresh: () => report.refresh(),
    command: () =>
      read(
        `/api/v1/metadata/history?limit=${PAGE}`,
        `dmq metadata history --all --since ${Math.ceil((isFixed ? Date.now() - from : PERIODS[period]) / 3600e3)}h --limit ${PAGE}`,
      ),
    view() {
      const { data, error } = report;
      return html`<section class="answer">
          <div class="acts">
            ${
              isFixed
                ? nothing
                : html`<select
                    aria-label="Period"
                    @change=${(/** @type {any} */ event) => {
                      period = event.target.value;
                      report.refresh();
                    }}
                  >
                    ${Object.keys(PERIODS).map(name => html`<option ?selected=${name === period}>${name}</option>`)}
                  </select>`
            } <button @click=${() => print()}>Print</button>
          </div>
          ${heading(data ? headline(data) : 'Report')}
          <p>
            ${
              data
                ? `Cluster ${app.overview?.clusterId ?? ''}, ` +
                  `${
                    isFixed ? `from ${moment(data.since)} to ${moment(to)}` : `since ${moment(data.since)}`
                  }${data.isComplete ? '' : '; there were too many changes before'}.`
                : (error?.message ?? 'Reading the history…')
            }
          </p>
          ${data ? html`<p>${comparison(data)}</p>` : nothing}
        </section>
        ${historyTabs('/report')}${periodForm}${data?.series?.recordsIn.length ? throughput(data.series) : nothing}
        ${
          data?.partitions.length
            ? table(
                'Partitions without a leader',
                data.partitions,
                name => path`/topics/${name.slice(0, name.lastIndexOf(':'))}`,
              )
            : nothing
        }
        ${data?.brokers.length ? table('Brokers that were OFFLINE', data.brokers, name => `/brokers/${name.slice(7)}`) : nothing}
        ${
          data?.elections.length
            ? html`<section>
                <h2>Elections</h2>
                ${eventTable(data.elections.slice(0, ROWS).map(electionEvent))}
              </section>`
            : nothing
        }
        ${
          data?.changes.length
            ? html`<section>
                <h2>Changes by people</h2>
                ${eventTable(data.changes)}
              </section>`
            : nothing
        }`;
    },
  };
}
