// @ts-check
/** The records of a drill around its last fault, each from its sending to its acknowledgement. */
import { html } from './view.js';
import { duration, exact } from './format.js';
import { ceiling } from './charts.js';

/**
 * Times are milliseconds after the fault.
 * @typedef {{partition: number, isAffected: boolean, longestMs: number, records: [number, number][]}} Lane
 */
/** @typedef {{fromMs: number, toMs: number, partitions: Lane[]}} Failover */

/** The records of a partition take turns in this number of rows, so that their lines do not overlap. */
const ROWS = 6;

/**
 * The paths of a lane in a box of 100 by 100. A record has waited for a new leader if it was in
 * flight during the outage of its partition.
 * @param {Lane} lane
 * @param {(ms: number) => number} x
 * @param {number} [nowMs] The length of an outage that has not ended.
 */
export function paths({ isAffected, records }, x, nowMs = Infinity) {
  const end = isAffected
    ? Math.min(nowMs, ...records.filter(([sent]) => sent >= 0).map(([, acknowledged]) => acknowledged))
    : 0;
  const found = { sent: '', waited: '', acknowledged: '', end: Number.isFinite(end) ? end : 0 };
  records.forEach(([sent, acknowledged], i) => {
    const y = (100 * ((i % ROWS) + 1)) / (ROWS + 1);
    const hasWaited = sent < found.end && acknowledged > found.end / 2;
    found[isAffected && hasWaited ? 'waited' : 'sent'] +=
      `M${x(sent).toFixed(2)} ${y.toFixed(0)}H${x(acknowledged).toFixed(2)}`;
    found.acknowledged += `M${x(acknowledged).toFixed(2)} ${(y - 5).toFixed(0)}v10`;
  });
  return found;
}

/** @param {Failover} failover @param {number} [nowMs] The length of an outage that has not ended. */
export function failoverChart({ fromMs, toMs, partitions }, nowMs) {
  const x = (/** @type {number} */ ms) => (100 * (ms - fromMs)) / (toMs - fromMs);
  const step = ceiling(toMs / 4);
  const ticks = Array.from({ length: Math.floor((0.95 * toMs) / step) }, (_, i) => (i + 1) * step);
  return html`<section>
    <div class="head">
      <h2>Records from sending to acknowledgement</h2>
      <span class="right note wide"
        ><span class="key-out">in flight</span><span class="key-in">acknowledged</span
        ><span class="key-in key-bad">waiting for a leader</span></span
      >
    </div>
    <table class="failover">
      <thead>
        <tr>
          <th>Partition</th>
          <th class="draw"><span class="hidden">Records</span></th>
          <th class="num">Longest wait</th>
        </tr>
      </thead>
      <tbody>
        ${partitions.map(lane => {
          const { sent, waited, acknowledged, end } = paths(lane, x, nowMs);
          return html`<tr>
            <td><b>${lane.partition}</b></td>
            <td class="draw">
              <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
                <path class="outage" d=${`M${x(0)} 0H${x(end)}V100H${x(0)}z`} />
                <path class="s-ink" d=${sent} />
                <path class="s-bad" d=${`${waited}M${x(0)} 0v100`} />
                <path class="s-line" d=${acknowledged} />
              </svg>
            </td>
            <td class=${lane.isAffected ? 'num t-bad' : 'num dim'}>
              ${duration(end === nowMs ? nowMs : lane.longestMs)}
            </td>
          </tr>`;
        })}
      </tbody>
      <tfoot aria-hidden="true">
        <tr>
          <td></td>
          <td>
            <div class="ticks">
              <span class="t-bad" style=${`left:${x(0)}%`}>fault</span>${ticks.map(
                ms => html`<span style=${`left:${x(ms)}%`}>+${exact(ms)} ms</span>`,
              )}
            </div>
          </td>
          <td></td>
        </tr>
      </tfoot>
    </table>
  </section>`;
}
