// @ts-check
/** The records of a search over time: how many there are, which are searched, and where the matches are. */
import { html, nothing } from './view.js';
import { count, exactTime, moment } from './format.js';

const BARS = 96;
/** The number of records that are read in addition to the first and the last one of each partition. */
const SAMPLES_MAX = 48;

/** @typedef {{offset: number, timestamp: number}} Sample */
/**
 * The offsets from `first` up to, but not including, `next`.
 * @typedef {{id: number, first: Sample, next: Sample}} Span
 */

/** How wrong it can be to spread the records of a span evenly over its time. @param {Span} span */
const uncertainty = ({ first, next }) => Math.abs(next.timestamp - first.timestamp) * (next.offset - first.offset - 1);

/**
 * Divides partitions into spans with known times. Reading all timestamps would take as long as the search.
 * @param {{id: number, start: number, end: number}[]} partitions
 * @param {(id: number, offset: number) => Promise<Sample | undefined>} read Returns the first record from an offset on.
 * @param {(spans: Span[]) => void} report
 */
export async function sample(partitions, read, report) {
  /** @type {Span[]} */ const spans = [];
  for (const { id, start, end } of partitions.filter(it => it.end > it.start)) {
    const first = await read(id, start);
    // The last offset can belong to the marker of a transaction.
    const last = (await read(id, end - 1)) ?? (await read(id, Math.max(start, end - 2))) ?? first;
    if (first && last && first.timestamp >= 0 && last.timestamp >= 0)
      spans.push({ id, first, next: { offset: end, timestamp: last.timestamp } });
  }
  for (let samples = 0; spans.length && samples < SAMPLES_MAX; samples++) {
    report(spans);
    const span = spans.reduce((worst, it) => (uncertainty(it) > uncertainty(worst) ? it : worst));
    if (uncertainty(span) <= 0) return;
    const offset = Math.floor((span.first.offset + span.next.offset) / 2);
    const found = await read(span.id, offset);
    const middle = { offset, timestamp: found && found.timestamp >= 0 ? found.timestamp : span.next.timestamp };
    spans.push({ id: span.id, first: middle, next: span.next });
    span.next = middle;
  }
  report(spans);
}

/** @param {import('./search.js').Progress} progress */
function barsOf({ spans, matches, searchedFrom }) {
  const found = matches.map(it => it.timestamp).filter(time => time >= 0);
  const times = [...spans.flatMap(it => [it.first.timestamp, it.next.timestamp]), ...found];
  const from = times.reduce((a, b) => Math.min(a, b));
  const to = times.reduce((a, b) => Math.max(a, b));
  /** The position of a time, in bars. */
  const place = (/** @type {number} */ time) =>
    Math.min(BARS - 0.001, to === from ? BARS : ((time - from) / (to - from)) * BARS);
  const bars = Array.from({ length: BARS }, () => ({ records: 0, matches: 0, isSearched: true }));
  for (const { id, first, next } of spans) {
    const offsets = next.offset - first.offset;
    const [begin, end] = [first, offsets === 1 ? first : next].map(it => place(it.timestamp)).sort((a, b) => a - b);
    for (let i = Math.floor(begin); i <= end; i++) {
      /** The part of the span that lies before a position. */
      const before = (/** @type {number} */ position) =>
        position <= begin ? 0 : position > end ? 1 : (position - begin) / (end - begin);
      bars[i].records += offsets * (before(i + 1) - before(i));
      if (first.offset + offsets * before(i) < (searchedFrom.get(id) ?? 0)) bars[i].isSearched = false;
    }
  }
  for (const time of found) bars[Math.floor(place(time))].matches++;
  return { from, to, bars };
}

/** @param {import('./search.js').Progress | null | undefined} progress */
export function histogram(progress) {
  if (!progress?.spans.length) return nothing;
  const { from, to, bars } = barsOf(progress);
  const max = Math.max(...bars.map(it => Math.max(it.records, it.matches)));
  // The square root keeps quiet times visible next to a burst.
  const height = (/** @type {typeof bars[0]} */ bar) =>
    Math.max(10, Math.round(100 * Math.sqrt(Math.max(bar.records, bar.matches) / max)));
  const shape = (/** @type {(bar: typeof bars[0]) => boolean} */ isDrawn) =>
    bars
      .map((bar, i) =>
        (bar.records || bar.matches) && isDrawn(bar) ? `M${i * 10 + 1} 100v${-height(bar)}h8V100z` : '',
      )
      .join('');
  const label = (/** @type {number} */ part) =>
    (to - from < 10000 ? exactTime : moment)(Math.round(from + (to - from) * part));
  const text =
    `Estimated records from ${moment(from)} to ${moment(to)}, ` +
    `with ${count(bars.filter(it => it.matches).length, 'period')} with matches`;
  return html`<div
    class="histogram"
    title="Estimated records over time. Coloured bars contain matches; pale bars are not searched yet."
  >
    <svg viewBox=${`0 0 ${BARS * 10} 100`} preserveAspectRatio="none" role="img" aria-label=${text}>
      <path class="waiting" d=${shape(it => !it.matches && !it.isSearched)} />
      <path class="searched" d=${shape(it => !it.matches && it.isSearched)} />
      <path class="matches" d=${shape(it => it.matches > 0)} />
    </svg>
    <p aria-hidden="true">
      <span>${label(0)}</span><span class="wide">${label(1 / 3)}</span><span class="wide">${label(2 / 3)}</span
      ><span>${label(1)}</span>
    </p>
  </div>`;
}
