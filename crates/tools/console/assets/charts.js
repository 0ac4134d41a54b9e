// @ts-check
/** Drawings. Each has a text for people who cannot see it. */
import { html, nothing } from './view.js';
import { runs, short, time } from './format.js';

/** A round number that is at least as large. @param {number} value */
export function ceiling(value) {
  if (!(value > 0)) return 1;
  const unit = 10 ** Math.floor(Math.log10(value));
  return unit * /** @type {number} */ ([1, 2, 4, 5, 8, 10].find(step => step * unit >= value));
}

/**
 * The path of a line in a box of 100 by 100. Missing values interrupt it.
 * @param {(number | null)[]} values @param {number} max
 */
export function line(values, max) {
  const step = 100 / Math.max(1, values.length - 1);
  let path = '';
  let isDrawing = false;
  values.forEach((value, i) => {
    if (value == null) return void (isDrawing = false);
    const y = 100 - 100 * Math.min(1, value / max);
    path += `${isDrawing ? 'L' : 'M'}${(i * step).toFixed(2)} ${y.toFixed(2)}`;
    isDrawing = true;
  });
  return path;
}

/** The same line, closed to an area above the axis. @param {(number | null)[]} values @param {number} max */
export function area(values, max) {
  const step = 100 / Math.max(1, values.length - 1);
  let path = '';
  let begin = -1;
  for (let i = 0; i <= values.length; i++) {
    const isMissing = i === values.length || values[i] == null;
    if (!isMissing && begin < 0) begin = i;
    if (!isMissing || begin < 0) continue;
    const points = values
      .slice(begin, i)
      .map(
        (value, j) =>
          `L${((begin + j) * step).toFixed(2)} ${(100 - 100 * Math.min(1, /** @type {number} */ (value) / max)).toFixed(2)}`,
      );
    path += `M${(begin * step).toFixed(2)} 100${points.join('')}L${((i - 1) * step).toFixed(2)} 100z`;
    begin = -1;
  }
  return path;
}

/** A small line without axes. @param {(number | null)[] | undefined} values */
export function spark(values, isWarning = false) {
  if (!values || values.length < 2) return nothing;
  // The space above the highest value keeps a constant line away from the edge.
  const max = 1.15 * Math.max(...values.map(Number)) || 1;
  return html`<svg
    class=${isWarning ? 'spark warn' : 'spark'}
    viewBox="0 0 100 100"
    preserveAspectRatio="none"
    aria-hidden="true"
  >
    <path d=${line(values, max)} />
  </svg>`;
}

/** Round times for an axis, with their text. At most six fit on a phone. @param {number} from @param {number} length */
export function timeTicks(from, length) {
  const interval = 1000 * ([5, 15, 30, 60, 120, 300].find(seconds => length / seconds <= 5000) ?? 600);
  /** @type {[number, string][]} */ const ticks = [];
  for (let at = Math.ceil(from / interval) * interval; at < from + length; at += interval)
    ticks.push([at, time(at).slice(0, interval < 60000 ? 8 : 5)]);
  return ticks;
}

/** @typedef {{time: number, text: string, note: string, state: string, path?: string, isRoutine?: boolean}} Marker */

/** The width of a label below a chart, in percent. */
const LABEL_WIDTH = 22;

/**
 * The markers that have room for a label. Problems come first, then the latest ones.
 * @template {Marker} T @param {T[]} markers @param {(time: number) => number} place In percent.
 */
export function labels(markers, place) {
  const rank = (/** @type {Marker} */ marker) => (marker.state === 'bad' ? 2 : marker.state === 'warn' ? 1 : 0);
  /** @type {{marker: T, left: number, isLast: boolean}[]} */ const found = [];
  for (const marker of [...markers].sort((a, b) => rank(b) - rank(a) || b.time - a.time)) {
    const isFree = (/** @type {number} */ left) =>
      left >= 0 && left <= 100 - LABEL_WIDTH && found.every(other => Math.abs(other.left - left) >= LABEL_WIDTH);
    // A label begins at its marker, or ends there.
    const at = place(marker.time);
    const left = [at, at - LABEL_WIDTH].find(isFree);
    if (left !== undefined) found.push({ marker, left, isLast: left < at });
  }
  return found;
}

/**
 * One filled line, and optionally a second one, over time. A click calls `choose` with its time.
 * `partial` has the indexes of the values that lack a broker.
 * @param {{from: number, step: number, first: (number | null)[], second?: (number | null)[], partial?: number[],
 * label: string,
 *   format: (value: number) => string, markers: Marker[], choose: (time: number) => void, cursor?: number}} chart
 */
export function timeline({ from, step, first, second = [], partial = [], label, format, markers, choose, cursor }) {
  const max = ceiling(Math.max(0, ...first.map(value => value ?? 0), ...second.map(value => value ?? 0)));
  const length = Math.max(1, first.length - 1) * step;
  const percent = (/** @type {number} */ at) => (100 * (at - from)) / length;
  const place = (/** @type {number} */ at) => `${percent(at)}%`;
  const ticks = timeTicks(from, length).filter(([at]) => percent(at) > 4 && percent(at) < 96);
  const shown = markers.filter(marker => !marker.isRoutine && marker.time >= from && marker.time <= from + length);
  const labeled = labels(shown, percent);
  const known = first.filter(value => value != null);
  const summary = known.length
    ? `${label}: now ${format(known.at(-1) ?? 0)}, at most ${format(Math.max(...known.map(Number)))}.`
    : `${label}: no data.`;
  const click = (/** @type {any} */ event) => {
    const { left, width } = event.currentTarget.getBoundingClientRect();
    choose(from + (length * (event.clientX - left)) / width);
  };
  return html`<div class="gut">
    <div class="plot" role="img" aria-label=${summary} title="Show the cluster at this time" @click=${click}>
      <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
        <path class="s-grid" d="M0 0H100M0 25H100M0 50H100M0 75H100" />
        <path class="s-axis" d="M0 100H100" />
        <path class="s-fill" d=${area(first, max)} />
        <path class="s-ink" d=${line(second, max)} />
        <path class="s-line" d=${line(first, max)} />
      </svg>
      ${runs(partial).map(
        ([begin, end]) =>
          html`<i
            class="partial"
            style=${`left:${place(from + Math.max(0, begin - 1) * step)};right:${100 - percent(from + end * step)}%`}
            title="A broker is missing from these values"
          ></i>`,
      )}
      ${shown
        .filter(marker => marker.state !== 'ok' || labeled.some(it => it.marker === marker))
        .map(
          marker =>
            html`<i
              class=${`event ${marker.state}`}
              style=${`left:${place(marker.time)}`}
              title=${`${time(marker.time)} ${marker.text}`}
            ></i>`,
        )}
      ${cursor && cursor >= from && cursor <= from + length ? html`<i class="cursor" style=${`left:${place(cursor)}`}></i>` : nothing}
      <span class="lab y0">${format(max)}</span><span class="lab y50">${format(max / 2)}</span>
    </div>
    <div class="ticks" aria-hidden="true">
      ${ticks.map(([at, text]) => html`<span style=${`left:${place(at)}`}>${text}</span>`)}
    </div>
    ${
      shown.length
        ? html`<div class="marks wide">
            ${labeled.map(
              ({ marker, left, isLast }) =>
                html`<a
                  class=${isLast ? 'last' : ''}
                  style=${`left:${left}%`}
                  title=${marker.text}
                  href=${marker.path ?? `/timeline?at=${Math.ceil(marker.time)}`}
                  >${marker.state === 'ok' ? nothing : mark(/** @type {any} */ (marker.state))} ${marker.text}<small
                    >${[time(marker.time), marker.note].filter(Boolean).join(', ')}</small
                  ></a
                >`,
            )}
          </div>`
        : nothing
    }
  </div>`;
}

/** @type {Record<string, string>} */
const SHAPES = {
  ok: 'M5 1.4a3.6 3.6 0 1 0 0 7.2a3.6 3.6 0 1 0 0-7.2z',
  warn: 'M5 .4 9.8 9.2H.2z',
  bad: 'M1 1h8v8H1z',
  off: 'M5 1.4a3.6 3.6 0 1 0 0 7.2a3.6 3.6 0 1 0 0-7.2z',
};
/** @type {Record<string, string>} */
const NAMES = { ok: 'healthy', warn: 'warning', bad: 'error', off: 'unknown' };
/** A state as a shape, so that colour is not the only difference. @param {'ok' | 'warn' | 'bad' | 'off'} state */
export const mark = state =>
  html`<svg class=${`mark ${state}`} viewBox="0 0 10 10" role="img" aria-label=${NAMES[state]}>
    <path d=${SHAPES[state]} />
  </svg>`;

/** A headline. Its lines never end between a number and its unit. @param {string} text */
export const heading = text =>
  html`<h1>
    ${text
      .split(/(\b\d[\d,.]* (?:ms|s|min|h|days?|[kMGTP]?i?B|records?|partitions?)\b)/)
      .map((part, i) => (i % 2 ? html`<span class="unit">${part}</span>` : part))}
  </h1>`;

/** The columns of a replica map are combined if there are more partitions than this. */
const COLUMNS_MAX = 400;
/** The maximum width of a column. */
const COLUMN_REM = 2;

/** @typedef {{topics: [string, number][], brokers: [number, string][]}} ReplicaMap */
/** A map can have 100,000 partitions, so it is drawn only once. @type {WeakMap<ReplicaMap, unknown>} */
const drawn = new WeakMap();
/** @param {ReplicaMap} map */
export function replicas(map) {
  if (!drawn.has(map)) drawn.set(map, draw(map));
  return drawn.get(map);
}

/**
 * One block for each topic. It has a lane for each broker, with a mark for each partition. With many partitions, a
 * column shows its worst one.
 * @param {ReplicaMap} map
 */
function draw({ topics, brokers }) {
  const total = topics.reduce((sum, [, partitions]) => sum + partitions, 0);
  if (!total) return nothing;
  const perColumn = Math.ceil(total / COLUMNS_MAX);
  const lane = (/** @type {number} */ id, /** @type {string} */ digits) => {
    /** @type {Record<string, string>} */ const paths = { 1: '', 2: '', 3: '' };
    const columns = Math.ceil(digits.length / perColumn);
    for (let column = 0; column < columns; column++) {
      const part = digits.slice(column * perColumn, (column + 1) * perColumn);
      const state = part.includes('1') ? '1' : part.includes('3') ? '3' : part.includes('2') ? '2' : '0';
      if (state !== '0') paths[state] += `M${column} 0h.88v9H${column}z`;
    }
    const number = (/** @type {string} */ digit) => short(digits.split(digit).length - 1);
    const text = `Broker ${id}: leads ${number('3')} partitions, follows ${number('2')}, ${number('1')} replicas are not in sync`;
    return html`<div data-broker=${id}>
      <svg viewBox=${`0 0 ${columns} 9`} preserveAspectRatio="none" role="img" aria-label=${text}>
        <path class="leads" d=${paths[3]} />
        <path class="follows" d=${paths[2]} />
        <path class="lacks" d=${paths[1]} />
      </svg>
    </div>`;
  };
  let end = 0;
  return html`<div class="loom">
    ${topics.map(([name, partitions]) => {
      const start = end;
      end += partitions;
      const columns = Math.ceil(partitions / perColumn);
      return html`<figure style=${`flex-grow:${columns};--width:${COLUMN_REM * columns}rem`}>
        <figcaption title=${name || nothing}>${name || 'other topics'}</figcaption>
        ${brokers.map(([id, digits]) => lane(id, digits.slice(start, end)))}
      </figure>`;
    })}
  </div>`;
}
