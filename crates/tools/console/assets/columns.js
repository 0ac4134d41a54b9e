// @ts-check
/** The fields of records as columns of their table. */
import { html, nothing } from './view.js';
import { app } from './state.js';
import { shown } from './decoding.js';
import { filterOf } from './search.js';

/** Longer values are not parsed. */
const TEXT_MAX = 20000;
const CHOICES_MAX = 60;
const DEPTH_MAX = 8;

/** @type {WeakMap<object, Map<string, string>>} */ const parsed = new WeakMap();

/** The JSON fields and the headers of a record, by their names in conditions. @param {any} row */
export function fieldsOf(row) {
  const known = parsed.get(row);
  if (known) return known;
  /** @type {Map<string, string>} */ const fields = new Map();
  const add = (/** @type {string} */ name, /** @type {unknown} */ value, depth = 0) => {
    if (value === null || typeof value !== 'object') fields.set(name, String(value));
    else if (depth < DEPTH_MAX) for (const [key, it] of Object.entries(value)) add(`${name}.${key}`, it, depth + 1);
  };
  // Numbers become strings, so that they keep their digits.
  const quote = (/** @type {string} */ token) => (token.startsWith('"') ? token : `"${token}"`);
  for (const part of ['key', 'value']) {
    const text = shown(row[part], TEXT_MAX)?.text ?? '';
    try {
      if (/^\s*[[{]/.test(text)) add(part, JSON.parse(text.replace(/"(?:[^"\\]|\\.)*"|-?\d[\d.eE+-]*/g, quote)));
    } catch {
      // Other text has no fields.
    }
  }
  for (const header of row.headers ?? [])
    fields.set(`header.${header.key}`, shown(header.value, TEXT_MAX)?.text ?? 'null');
  parsed.set(row, fields);
  return fields;
}

/** The field of a condition, or the first one that contains the text. @param {string} text @param {any[]} rows */
export function searchedField(text, rows) {
  if (filterOf(text).where) return /^\w+\.[^=!<>]*[^=!<> ]/.exec(text)?.[0];
  if (!text || !rows.length) return undefined;
  return [...fieldsOf(rows[0])].find(([name, value]) => name.startsWith('value.') && value.includes(text))?.[0];
}

/** The columns that the user has chosen. The URL keeps them. @param {URLSearchParams} search */
export function columnChoice(search) {
  const chosen = new Set(search.getAll('column'));
  let isOpen = false;
  const toggle = (/** @type {string} */ name) => {
    if (!chosen.delete(name)) chosen.add(name);
    search.delete('column');
    for (const it of chosen) search.append('column', it);
    history.replaceState(null, '', `?${search}`);
    app.update();
  };
  return {
    /** @param {string} [searched] */
    columns: searched => [...new Set(searched ? [...chosen, searched] : chosen)],
    button: () =>
      html`<button
        aria-expanded=${String(isOpen)}
        @click=${() => {
          isOpen = !isOpen;
          app.update();
        }}
      >
        Columns
      </button>`,
    /** @param {any[]} rows */
    view(rows) {
      if (!isOpen) return nothing;
      const found = new Set(rows.flatMap(row => [...fieldsOf(row).keys()].slice(0, CHOICES_MAX)));
      const names = [...new Set([...[...found].slice(0, CHOICES_MAX), ...chosen])];
      return html`<div class="panel bar" role="group" aria-label="Columns">
        ${names.map(
          name =>
            html`<label class="long"
              ><input type="checkbox" .checked=${chosen.has(name)} @change=${() => toggle(name)} />
              <code>${name}</code></label
            >`,
        )}${names.length ? nothing : html`<span class="dim">These records have no JSON fields and no headers.</span>`}
      </div>`;
    },
  };
}
