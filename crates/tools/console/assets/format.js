// @ts-check
/** Numbers, times and names for people. */

/** `Intl.NumberFormat` would load its tables before the first page is drawn. @param {number} value */
const integer = value => String(Math.round(value)).replace(/\B(?=(\d{3})+$)/g, ',');
const UNITS = ['B', 'kB', 'MB', 'GB', 'TB', 'PB'];

/** An exact number: `94,418,213`. @param {number | null | undefined} value */
export const exact = value => (value == null ? '–' : integer(value));

/** At most three significant digits: `1,240`, `0.4`. @param {number | null | undefined} value */
export function short(value) {
  if (value == null) return '–';
  if (value >= 100 || value === 0) return integer(value);
  return String(Number(value.toPrecision(value < 10 ? 2 : 3)));
}

/** @param {number | null | undefined} value */
export function bytes(value) {
  if (value == null) return '–';
  const unit = Math.min(UNITS.length - 1, value < 1 ? 0 : Math.floor(Math.log10(value) / 3));
  return `${short(value / 1000 ** unit)} ${UNITS[unit]}`;
}

/** A time in milliseconds: `4.1 ms`, `42 s`, `5 min`, `2 days`. @param {number | null | undefined} ms */
export function duration(ms) {
  if (ms == null) return '–';
  if (ms < 100) return `${short(ms)} ms`;
  const seconds = ms / 1000;
  if (seconds < 10) return `${seconds.toFixed(1)} s`;
  if (seconds < 120) return `${Math.floor(seconds)} s`;
  if (seconds < 7200) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 172800) return `${Math.floor(seconds / 3600)} h`;
  return `${Math.floor(seconds / 86400)} days`;
}

/** A response time: `4.1 ms`, `186 ms`, `1.2 s`. @param {number | null | undefined} ms */
export const latency = ms => (ms != null && ms < 1000 ? `${short(ms)} ms` : duration(ms));

const two = (/** @type {number} */ value) => String(value).padStart(2, '0');

/** Local time of day: `12:17:22`. @param {number} ms */
export function time(ms) {
  const date = new Date(ms);
  return `${two(date.getHours())}:${two(date.getMinutes())}:${two(date.getSeconds())}`;
}

/** Local time of day with milliseconds: `12:17:22.104`. @param {number} ms */
export const exactTime = ms => `${time(ms)}.${String(new Date(ms).getMilliseconds()).padStart(3, '0')}`;

/**
 * Reads `12:03`, `12:03:20` or a date with a time. A time without a date is the last such time.
 * @param {string} text @param {number} now @returns {number} `NaN` if the text is not a time.
 */
export function parseMoment(text, now) {
  const [, day, hours, minutes, seconds = '0'] =
    /^\s*(\d{4}-\d\d-\d\d)?[ T]?([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d))?\s*$/.exec(text) ?? [];
  const date = day ? new Date(`${day}T00:00`) : new Date(now);
  date.setHours(Number(hours), Number(minutes), Number(seconds), 0);
  if (!day && date.getTime() > now) date.setDate(date.getDate() - 1);
  return date.getTime();
}

/** Local time with the day, unless it is today. @param {number} ms */
export function moment(ms) {
  const date = new Date(ms);
  if (date.toDateString() === new Date().toDateString()) return time(ms);
  return `${date.getFullYear()}-${two(date.getMonth() + 1)}-${two(date.getDate())} ${time(ms)}`;
}

/** The same time in UTC, for tooltips. @param {number} ms */
export const utc = ms => (Number.isFinite(new Date(ms).getTime()) ? new Date(ms).toISOString() : String(ms));

/** `1 partition`, `3 partitions`. @param {number} number @param {string} noun */
export const count = (number, noun) => `${exact(number)} ${noun}${number === 1 ? '' : 's'}`;

/** `a and b`, or `a, b, c and 2 more`. @param {(string | number)[]} all */
export function names(all) {
  const shown = all.length > 3 ? [...all.slice(0, 3), `${exact(all.length - 3)} more`] : all;
  return [shown.slice(0, -1).join(', '), shown.at(-1)].filter(it => it !== '').join(' and ');
}

/** The URLs of processes begin with `http`, even if they use TLS. @param {string | undefined} url */
export const address = url => url?.replace(/^\w+:\/\//, '');

/** @param {string} text */
export const capital = text => text.charAt(0).toUpperCase() + text.slice(1);

/**
 * Merges lists by time. The items of each list keep their order, because times can go backwards.
 * @template T @param {T[][]} lists @param {(a: T, b: T) => number} byTime @returns {T[]}
 */
export function interleave(lists, byTime) {
  const slots = lists.flatMap(list => {
    const items = list.values();
    return list.map(item => ({ item, items }));
  });
  return slots.sort((a, b) => byTime(a.item, b.item)).map(({ items }) => /** @type {T} */ (items.next().value));
}

/** The first and the last of each run of consecutive numbers. @param {number[]} numbers */
export function runs(numbers) {
  const sorted = [...numbers].sort((a, b) => a - b);
  /** @type {[number, number][]} */ const found = [];
  for (const number of sorted) {
    const last = found.at(-1);
    if (last && number === last[1] + 1) last[1] = number;
    else found.push([number, number]);
  }
  return found;
}

/** `0–3, 7`. @param {number[]} numbers */
export const ranges = numbers =>
  runs(numbers)
    .map(([from, to]) => (from === to ? `${from}` : `${from}–${to}`))
    .join(', ');

/** Quotes an argument for a shell, if necessary. @param {string} text */
export function shell(text) {
  if (/^[\w@%+=:,./-]+$/.test(text)) return text;
  if (!/(?!\n)\p{Cc}/u.test(text)) return `'${text.replaceAll("'", "'\\''")}'`;
  // A terminal acts on pasted control characters, even within quotes: Ctrl-C starts a new command.
  return `$'${text.replace(/[\\']/g, '\\$&').replace(/\p{Cc}/gu, char => encodeURIComponent(char).replaceAll('%', '\\x'))}'`;
}

/** @typedef {{text: string, size: number, isBinary: boolean}} Decoded */

/**
 * Decodes bytes of the API. Binary data appears as hexadecimal digits.
 * @param {{base64: string} | null | undefined} encoded
 * @param {number} [charsMax] Decodes only the beginning, for lists.
 * @returns {Decoded | null}
 */
export function decode(encoded, charsMax = Infinity) {
  if (encoded == null) return null;
  const { base64 } = encoded;
  const size = Math.floor((base64.length * 3) / 4) - (base64.endsWith('==') ? 2 : base64.endsWith('=') ? 1 : 0);
  // Four characters are three bytes.
  const isPart = base64.length > charsMax;
  const data = Uint8Array.from(atob(isPart ? base64.slice(0, charsMax - (charsMax % 4)) : base64), char =>
    char.charCodeAt(0),
  );
  try {
    // With `stream`, the last character can be incomplete.
    return { text: new TextDecoder('utf-8', { fatal: true }).decode(data, { stream: isPart }), size, isBinary: false };
  } catch {
    const digits = Array.from(data.subarray(0, 4096), byte => byte.toString(16).padStart(2, '0'));
    return { text: digits.join(' '), size, isBinary: true };
  }
}

/** A log line as in a log file. @param {any} line */
export function logText({ target, message, event, fields }) {
  const values = Object.entries({ ...(event && { event }), ...fields }).map(
    ([name, value]) => ` ${name}=${JSON.stringify(value)}`,
  );
  return `${target ? `${target}: ` : ''}${message}${values.join('')}`;
}
