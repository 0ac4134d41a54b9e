// @ts-check
/** The keys of the key-value store. */
import { html, nothing, repeat } from './view.js';
import { call, query } from './api.js';
import { app, change, openForm, read, resource } from './state.js';
import { bytes, count, duration, exact, shell } from './format.js';

const KEYS = '/api/v1/kv/keys';
const ROWS = 200;
/** The beginning of a value in the table. */
const VALUE_CHARS = 400;

/** @typedef {{key: string, value: unknown, text: string, revision: number, session?: string, ttlMs?: number}} Entry */

/** The path of a key, whose slashes stay readable. @param {string} key */
export const keyPath = key => `${KEYS}/${key.split('/').map(encodeURIComponent).join('/')}`;

/** The JSON of a value with its exact text, such as `12.50`. Any other text is a string. @param {string} text */
export function valueJson(text) {
  try {
    JSON.parse(text);
    return text.trim();
  } catch {
    return JSON.stringify(text);
  }
}

/**
 * Sets a value. An existing key must still have the revision that the page shows.
 * @param {Entry} [entry]
 * @returns {import('./state.js').Action}
 */
const put = entry => {
  const json = (/** @type {Record<string, string>} */ { value }) =>
    `{"value": ${valueJson(value)}${entry ? `, "ifRevision": ${entry.revision}` : ''}}`;
  return {
    title: entry ? `Change ${entry.key}` : 'Set a key',
    fields: [
      ...(entry ? [] : [{ name: 'key', label: 'Key', hint: 'for example app/db' }]),
      { name: 'value', label: 'Value', type: 'area', hint: 'JSON or text' },
    ],
    button: entry ? 'Change' : 'Set',
    command(values) {
      const key = entry?.key ?? values.key;
      return {
        curl: `curl -s -X PUT ${shell(location.host + keyPath(key))} -H 'content-type: application/json' -d ${shell(json(values))}`,
        dmq: `dmq kv put ${shell(key)} ${shell(values.value)}${entry ? ` --if-revision ${entry.revision}` : ''}`,
      };
    },
    async submit(values) {
      const key = entry?.key ?? values.key;
      const { revision } = await call(keyPath(key), { method: 'PUT', json: json(values) });
      return `${key} has revision ${exact(revision)}.`;
    },
  };
};

/** @param {Entry} entry @returns {import('./state.js').Action} */
const remove = ({ key, revision }) => {
  const url = `${keyPath(key)}${query({ ifRevision: revision })}`;
  return {
    title: `Delete ${key}`,
    fields: [],
    button: 'Delete',
    command: () => change('DELETE', url, undefined, `dmq kv delete ${shell(key)} --if-revision ${revision}`),
    async submit() {
      await call(url, { method: 'DELETE' });
      return `Deleted ${key}.`;
    },
  };
};

/** Adds to a counter. @param {Entry} entry @returns {import('./state.js').Action} */
export const add = ({ key }) => {
  const body = (/** @type {Record<string, string>} */ { number }) => ({ add: Number(number) });
  return {
    title: `Add to ${key}`,
    text: 'Several clients can add at the same time. No addition is lost.',
    fields: [{ name: 'number', label: 'Number', type: 'number', value: '1' }],
    button: 'Add',
    command: values => change('POST', keyPath(key), body(values), `dmq kv add ${shell(key)} ${values.number}`),
    async submit(values) {
      const { value } = await call(keyPath(key), { method: 'POST', body: body(values) });
      return `${key} is ${exact(value)}.`;
    },
  };
};

/** @param {Entry} entry */
const lifetime = ({ session, ttlMs }) =>
  session ? 'until its session ends' : ttlMs ? `${duration(ttlMs)} after the last write` : '';

/** @returns {import('./state.js').Page} */
export function keysPage(search = new URLSearchParams()) {
  let prefix = search.get('prefix') ?? '';
  const url = () => `${KEYS}${query({ prefix, limit: ROWS })}`;
  const status = resource(() => call('/api/v1/kv/status'));
  const list = resource(async () => {
    const found = await call(url());
    // A value can have 64 KiB.
    return {
      ...found,
      keys: found.keys.map((/** @type {Entry} */ it) => ({
        ...it,
        text: JSON.stringify(it.value).slice(0, VALUE_CHARS),
      })),
    };
  });
  const size = () =>
    status.data?.keys !== undefined
      ? ` The store has ${count(status.data.keys, 'key')} with ${bytes(status.data.bytes)} of ` +
        `at most ${bytes(status.data.bytesMax)}, and ${count(status.data.sessions, 'session')}.`
      : '';
  return {
    title: 'Keys',
    section: '/keys',
    interval: 2000,
    refresh: async () => {
      await Promise.all([list.refresh(), status.refresh()]);
    },
    command: () => read(url(), prefix ? `dmq kv list ${shell(prefix)}` : 'dmq kv list'),
    view() {
      const { data, error } = list;
      /** @type {Entry[]} */ const keys = data?.keys ?? [];
      return html`<section class="answer">
          <div class="acts"><button @click=${() => openForm(put())}>Set a key…</button></div>
          <h1>
            ${data ? `${data.next ? 'More than ' : ''}${count(keys.length, 'key')}${prefix ? ` with “${prefix}”` : ''}` : 'Keys'}
          </h1>
          <p>
            ${
              error?.message ??
              (data
                ? `${
                    keys.length
                      ? `Revision ${exact(data.revision)}.`
                      : 'Programs use keys for settings, counters, locks and elections.'
                  }${size()}`
                : 'Loading…')
            }
          </p>
        </section>
        <label class="filter"
          ><span class="hidden">Beginning of the key</span
          ><input
            data-filter
            type="search"
            placeholder="Beginning of the key"
            .value=${prefix}
            spellcheck="false"
            @input=${(/** @type {any} */ event) => {
              prefix = event.target.value;
              app.update();
              list.refresh();
            }}
        /></label>
        ${
          keys.length
            ? html`<table>
                <thead>
                  <tr>
                    <th>Key</th>
                    <th>Value</th>
                    <th class="wide">Lifetime</th>
                    <th class="num wide">Revision</th>
                    <th><span class="hidden">Actions</span></th>
                  </tr>
                </thead>
                <tbody>
                  ${repeat(
                    keys,
                    it => it.key,
                    it =>
                      html`<tr>
                        <td class="cut">${it.key}</td>
                        <td class="cut"><code>${it.text}</code></td>
                        <td class="dim wide">${lifetime(it)}</td>
                        <td class="num dim wide">${exact(it.revision)}</td>
                        <td class="actions">
                          ${
                            Number.isInteger(it.value)
                              ? html`<button class="plain link" @click=${() => openForm(add(it))}>Add…</button> `
                              : nothing
                          }<button class="plain link" @click=${() => openForm(put(it))}>Change…</button>
                          <button class="plain link" @click=${() => openForm(remove(it))}>Delete…</button>
                        </td>
                      </tr>`,
                  )}
                </tbody>
              </table>`
            : nothing
        }`;
    },
  };
}
