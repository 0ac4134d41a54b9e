// @ts-check
/** The keys and values of records, as bytes or decoded with their schemas. */
import { html, nothing } from './view.js';
import { query } from './api.js';
import { decode } from './format.js';

/** Only the beginning of a longer text is shown, and JSON is not formatted. */
export const TEXT_MAX = 100000;
/** Longer values have no colours. */
const COLORED_MAX = 5000;

/**
 * @typedef {{id?: number, subject?: string, version?: number, schemaType?: string, message?: string, error?: string}}
 * RecordSchema
 */
/** Decoded JSON has no `size`. @typedef {{base64: string} | {text: string, size?: number} | null} Data */
/**
 * Only `isPlain` text can be produced again.
 * @typedef {{text: string, size?: number, isBinary: boolean, isPlain: boolean}} Shown
 */

/** @param {string} subject @param {number} [version] */
export const subjectPath = (subject, version) => `/schemas${query({ subject, version })}`;

/**
 * Turns each key and value into a string with its JSON, because `JSON.parse` rounds large numbers and drops the 0 of
 * `12.50`.
 * @param {string} text
 */
function quoteData(text) {
  let out = '';
  let copied = 0;
  let depth = -1;
  let previous = '';
  for (const { 0: token, index } of text.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{},:]/g)) {
    if (depth < 0 && token === ':' && (previous === '"key"' || previous === '"value"')) {
      out += text.slice(copied, index + 1);
      [copied, depth] = [index + 1, 0];
    } else if (depth === 0 && (token === ',' || token === '}')) {
      out += JSON.stringify(text.slice(copied, index));
      [copied, depth] = [index, -1];
    } else if (depth >= 0) depth += Number('[{'.includes(token)) - Number(']}'.includes(token));
    previous = token;
  }
  return out + text.slice(copied);
}

/** @param {string} json @param {string} [format] @returns {Data} */
function dataOf(json = 'null', format) {
  if (format === 'decoded') return { text: json };
  const value = /^(null$|"|\{"base64":"[A-Za-z0-9+/=]*"\}$)/.test(json) && format !== 'json' ? JSON.parse(json) : json;
  return typeof value === 'string' ? { text: value, size: new TextEncoder().encode(value).length } : value;
}

/** Parses a page of records, or one record. Keys and values become `Data`. @param {string} text */
export function parseRecords(text) {
  const json = JSON.parse(quoteData(text));
  for (const record of json.records ?? [json]) {
    record.key = dataOf(record.key, record.keyFormat);
    record.value = dataOf(record.value, record.valueFormat);
    record.headers = record.headers?.map((/** @type {any} */ it) => ({
      key: JSON.parse(it.key),
      value: dataOf(it.value),
    }));
  }
  return json;
}

/** @param {Data} data @param {number} [charsMax] Converts only the beginning, for lists. @returns {Shown | null} */
export function shown(data, charsMax) {
  const found =
    data &&
    ('text' in data
      ? { text: data.text.slice(0, charsMax), size: data.size, isBinary: false }
      : decode(data, charsMax));
  if (!found) return null;
  // The id of a schema is often valid UTF-8, but invisible.
  const isFramed = /^[\0\x01]/.test(found.text);
  const text = isFramed
    ? found.text.replace(/\p{Cc}/gu, char => encodeURIComponent(char).replaceAll('%', '\\x'))
    : found.text;
  return { ...found, text, isPlain: !isFramed && !found.isBinary && found.size !== undefined };
}

/** @param {RecordSchema} [schema] */
export const schemaName = schema =>
  !schema ? '' : schema.subject ? `${schema.subject}, version ${schema.version}` : `schema ${schema.id ?? 'unknown'}`;

/** The line above a key or value. @param {RecordSchema} [schema] */
export function schemaNote(schema) {
  if (!schema) return nothing;
  const { id, subject, version, schemaType, message, error } = schema;
  const details = [id && `id ${id}`, schemaType, message].filter(Boolean).join(', ');
  return html`<p class="note long">
      ${subject ? html`<a class="link" href=${subjectPath(subject, version)}>${schemaName(schema)}</a> ` : nothing}<span
        class="dim"
        >${details}</span
      >
    </p>
    ${error ? html`<p class="note long t-bad">Not decoded: ${error}</p>` : nothing}`;
}

/** JSON with line breaks. Numbers keep their text, such as `12.50`. @param {string} text */
export function pretty(text) {
  if (text.length > TEXT_MAX || !/^\s*[[{]/.test(text)) return text;
  let out = '';
  let depth = 0;
  for (const [token] of text.matchAll(/"(?:[^"\\]|\\.)*"|[[\]{},:]|[^\s[\]{},:"]+/g)) {
    if (token === '}' || token === ']') {
      depth--;
      out = /[[{]\s*$/.test(out) ? out.trimEnd() : `${out}\n${'  '.repeat(Math.max(0, depth))}`;
    }
    out += token;
    if (token === '{' || token === '[') depth++;
    if (token === '{' || token === '[' || token === ',') out += `\n${'  '.repeat(Math.max(0, depth))}`;
    if (token === ':') out += ' ';
  }
  return out;
}

/** Emphasizes the strings in JSON. @param {string} text */
export function colored(text) {
  if (text.length > COLORED_MAX || !/^[[{]/.test(text)) return text;
  const parts = text.split(/("(?:[^"\\]|\\.)*")/);
  return parts.map((part, i) =>
    i % 2 ? html`<span class=${parts[i + 1].startsWith(':') ? 'faint' : 'string'}>${part}</span>` : part,
  );
}
