// @ts-check
/** The throughput of the cluster over time, with changes of its metadata. */
import { html, nothing } from './view.js';
import { call, query } from './api.js';
import { app, atMostEvery, resource } from './state.js';
import { bytes, latency, names, short } from './format.js';
import { timeline } from './charts.js';

/** The console keeps the throughput of this time. */
export const HOUR_MS = 3600e3;

/** @typedef {import('./charts.js').Marker} Marker */

/** Charts of groups, topics and brokers have a new value after this time. */
export const TREND_STEP_MS = 10000;
const TREND_MS = 15 * 60 * 1000;

/**
 * The last minutes of the lag of a group, or of the records per second of a topic or a broker.
 * @param {'group' | 'topic' | 'broker'} kind
 * @param {string | number} name
 * @returns {Promise<{from: number, step: number, values: (number | null)[]}>}
 */
export const trend = (kind, name) => call(`/api/v1/series${query({ [kind]: name, from: Date.now() - TREND_MS })}`);

/**
 * The trends of the rows of a table.
 * @param {'group' | 'topic' | 'broker'} kind
 * @param {() => (string | number)[]} rows
 */
export function trends(kind, rows) {
  const all = resource(
    async () =>
      new Map(
        await Promise.all(rows().map(async name => /** @type {const} */ ([name, (await trend(kind, name)).values]))),
      ),
  );
  const refresh = atMostEvery(TREND_STEP_MS, all.refresh);
  return {
    refresh: async () => {
      if (rows().length) await refresh();
    },
    of: (/** @type {string | number} */ name) => all.data?.get(name),
  };
}

/** A click into a chart opens the cluster at that time. @param {number} time */
export const choose = time => app.go(`/timeline?at=${Math.round(time)}`);

/** Names the brokers that are missing from the totals. `null` if the totals are complete. @param {any} overview */
export function partialNote({ brokers, throughput }) {
  const missing = brokers
    .filter((/** @type {any} */ it) => it.status === 'ONLINE' && it.recordsIn == null)
    .map((/** @type {any} */ it) => it.brokerId);
  return throughput.isPartial
    ? html`<span class="t-warn"
        >The figures do not include ${missing.length === 1 ? 'broker' : 'brokers'} ${names(missing)}.</span
      >`
    : null;
}

/** @param {number} lengthMs */
export function throughputChart(lengthMs) {
  const series = resource(() => call(`/api/v1/series${query({ from: Date.now() - lengthMs })}`));
  return {
    refresh: () => series.refresh(),
    /** @param {Marker[]} markers @param {number} [cursor] A time to emphasize. */
    view(markers, cursor) {
      const { data } = series;
      const latest = app.overview?.throughput;
      if (!data || !latest) return nothing;
      const value = (/** @type {string} */ name) =>
        cursor ? data[name][Math.round((cursor - data.from) / data.step)] : latest[name];
      // The console may be younger than the chart is long.
      const minutes = Math.round((data.bytesIn.length * data.step) / 60000);
      const title = minutes >= 60 ? 'Last hour' : minutes > 1 ? `Last ${minutes} minutes` : 'Last minute';
      return html`<section>
        <div class="head">
          <h2>${title}</h2>
          ${(!cursor && partialNote(app.overview)) || nothing}<span class="right note"
            ><span class="key-in">written <b>${bytes(value('bytesIn'))}</b>/s</span>
            <span class="key-out">read <b>${bytes(value('bytesOut'))}</b>/s</span>
            <span class="wide"
              ><b>${short(value('recordsIn'))}</b> records/s, produce p99 <b>${latency(value('produceP99Ms'))}</b></span
            ></span
          >
        </div>
        ${timeline({
          from: data.from,
          step: data.step,
          first: data.bytesIn,
          second: data.bytesOut,
          partial: data.partial,
          label: 'Bytes written per second',
          format: bytes,
          markers,
          choose,
          cursor,
        })}
      </section>`;
    },
  };
}
