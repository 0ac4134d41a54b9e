// @ts-check
/** The records of a topic: the newest ones, or from a time or an offset. */
import { html, nothing, repeat } from './view.js';
import { call, path, query } from './api.js';
import { app, copy, openForm, read, resource } from './state.js';
import { bytes, count, duration, exact, exactTime, moment, shell, utc } from './format.js';
import { mark } from './charts.js';
import { columnChoice, fieldsOf, searchedField } from './columns.js';
import { colored, parseRecords, pretty, schemaName, schemaNote, shown, TEXT_MAX } from './decoding.js';
import { histogram } from './histogram.js';
import { produce } from './actions.js';
import { readersOf } from './readers.js';
import { filterOf, MATCHES_MAX, newestFirst, partitionOfKey, search as searchTopic } from './search.js';

/** The number of records in the table. */
const ROWS = 100;
/** With more partitions, the page shows one of them at a time. */
const PARTITIONS_MAX = 24;
/** A value in the table is shown up to this number of characters. */
const SHOWN_CHARS = 400;
/** With more groups, the page asks for the readers of a record only on request. */
const GROUPS_ASKED_MAX = 10;

/** @typedef {import('./decoding.js').RecordSchema} RecordSchema */
/**
 * @typedef {{partition: number, offset: number, timestamp: number, key: any, value: any, keySchema?: RecordSchema,
 * valueSchema?: RecordSchema, headers?: {key: string, value: any}[]}} Row
 */
const idOf = (/** @type {Row} */ row) => `${row.partition}:${row.offset}`;

/**
 * @typedef {{key: import('./decoding.js').Shown | null, value: import('./decoding.js').Shown | null, text: unknown}}
 * Content
 */
/** The decoded records of the panel, which is drawn twice per second. @type {WeakMap<Row, Content>} */
const contents = new WeakMap();
/** @param {Row} row @returns {Content} */
function contentOf(row) {
  let content = contents.get(row);
  if (!content) {
    const value = shown(row.value);
    content = { key: shown(row.key), value, text: value ? colored(pretty(value.text).slice(0, TEXT_MAX)) : 'null' };
    contents.set(row, content);
  }
  return content;
}

/** The size of a decoded value is not known. @param {import('./decoding.js').Shown | null} value */
const sizeOf = value => (!value ? bytes(0) : value.size === undefined ? '' : bytes(value.size));

/** The headers that the produce form can show: those with one line of text. @param {Row} row */
const headerLines = row =>
  (row.headers ?? [])
    .flatMap(header => {
      const value = shown(header.value);
      return value?.isPlain && !/[\r\n]/.test(header.key + value.text) && !/=|: /.test(header.key)
        ? [`${header.key}=${value.text}`]
        : [];
    })
    .join('\n');

/**
 * A client that has written records.
 * @param {{clientId: string, host: string, user: string, software?: string}} producer
 */
export function client({ clientId, host, user, software }) {
  const named = user === 'User:ANONYMOUS' ? '' : user;
  const gateway = /^dmq-broker-(\d+)-gateway$/.exec(clientId)?.[1];
  return html`<code>${clientId || 'A client without an id'}</code> at
    ${[host, named, gateway ? `the REST API of broker ${gateway}` : software].filter(Boolean).join(', ')}`;
}

/** The steps from the arrival of a record until it was committed. @param {any} trace */
function journey({ brokerId, receivedAt, confirmedBy = [], committedAfterUs }) {
  const step = (/** @type {unknown} */ text, /** @type {string} */ time) =>
    html`<li>${mark('ok')}<span>${text}</span><span class="right num dim">${time}</span></li>`;
  return html`<h3>Replication</h3>
    <ol class="journey" title=${utc(receivedAt)}>
      ${step(`Received by broker ${brokerId}`, exactTime(receivedAt))}
      ${confirmedBy.map((/** @type {any} */ it) =>
        step(
          `Confirmed by ${it.brokerId === brokerId ? 'leader' : 'follower'} ${it.brokerId}`,
          `+${duration(it.afterUs / 1000)}`,
        ),
      )}
      ${committedAfterUs == null ? nothing : step(html`<b>Committed</b>`, `+${duration(committedAfterUs / 1000)}`)}
    </ol>`;
}

/** @param {string} topic @param {URLSearchParams} search */
export function records(topic, search) {
  let partition = search.get('partition') ?? '';
  let from = search.get('from') ?? 'newest';
  let place = search.get('offset') ?? '';
  let selected = search.has('offset') && partition !== '' ? `${partition}:${place}` : '';
  if (selected) from = 'offset';
  let partitions = 1;
  const choice = columnChoice(search);
  let isRaw = search.has('raw');
  const format = () => (isRaw ? 'base64' : 'decoded');
  /** @type {EventSource | null} */ let source = null;
  /** @type {Row[]} */ let rows = [];

  const readFrom = (
    /** @type {number} */ id,
    /** @type {string | number} */ offset,
    /** @type {number} */ maxRecords,
    wanted = format(),
  ) =>
    call(
      path`/api/v1/topics/${topic}/partitions/${id}/records` +
        query({ offset: String(offset), maxRecords, format: wanted }),
      { parse: parseRecords },
    );
  /**
   * Reads the newest records. A response has at most 1 MiB, so it may end before the last one.
   * @param {number} id
   * @param {number} number
   */
  const readNewest = async (id, number) => {
    const { logStartOffset, highWatermark } = await readFrom(id, 'latest', 1);
    for (; ; number = Math.ceil(number / 4)) {
      const page = await readFrom(id, Math.max(logStartOffset, highWatermark - number), number);
      if (page.nextOffset >= highWatermark || number === 1) return page;
    }
  };
  const position = () => (from === 'time' ? `timestamp:${Date.parse(place)}` : from === 'offset' ? place : 'earliest');
  /** @type {ReturnType<typeof resource<{missing: number[]}>>} */
  const found = resource(async () => {
    const ids = partition === '' ? Array.from({ length: partitions }, (_, i) => i) : [Number(partition)];
    const each = Math.ceil(ROWS / ids.length);
    const pages = await Promise.allSettled(
      ids.map(id => (from === 'newest' ? readNewest(id, each) : readFrom(id, position(), each))),
    );
    const failed = pages.filter(page => page.status === 'rejected');
    if (failed.length === pages.length && failed[0]) throw failed[0].reason;
    const all = newestFirst(pages.flatMap(page => (page.status === 'fulfilled' ? page.value.records : [])));
    rows = (from === 'newest' ? all : all.reverse()).slice(0, ROWS);
    // The first record of a topic opens by itself.
    if (rows.length === 1 && from === 'newest' && !found.data) selected = idOf(rows[0]);
    return { missing: ids.filter((_, i) => pages[i].status === 'rejected') };
  });

  /** @type {{abort: AbortController, progress: import('./search.js').Progress | null, error: string} | null} */ let running =
    null;
  let key = '';
  let text = '';
  /** The text of the last search. */
  let searched = '';
  let hasEncodedKeys = false;
  const stop = () => {
    source?.close();
    source = null;
    running?.abort.abort();
    running = null;
  };
  const everywhere = () => (partition === '' ? Array.from({ length: partitions }, (_, id) => id) : [Number(partition)]);
  /** Searches for the key where producers write it, or in the given partitions. @param {number[]} [places] */
  const find = async places => {
    stop();
    searched = text;
    // The partition of an encoded key depends on its bytes.
    hasEncodedKeys ||= rows.some(row => row.keySchema);
    rows = [];
    selected = '';
    if (!key && !text) {
      app.update();
      return found.refresh();
    }
    const current = { abort: new AbortController(), progress: /** @type {any} */ (null), error: '' };
    running = current;
    const byKey =
      key && partition === '' && !hasEncodedKeys
        ? [partitionOfKey(new TextEncoder().encode(key), partitions)]
        : everywhere();
    const report = (/** @type {import('./search.js').Progress} */ progress) => {
      if (running !== current) return;
      current.progress = progress;
      rows = progress.matches.slice(0, MATCHES_MAX);
      app.update();
    };
    try {
      await searchTopic({
        topic,
        partitions: places ?? byKey,
        key,
        text,
        format: format(),
        signal: current.abort.signal,
        report,
      });
    } catch (failure) {
      if (!current.abort.signal.aborted) current.error = failure instanceof Error ? failure.message : String(failure);
    }
    current.abort.abort();
    app.update();
  };
  const status = () => {
    if (!running) return nothing;
    const { progress, abort, error } = running;
    const isDone = abort.signal.aborted;
    const places = progress?.partitions ?? [];
    const hasOthers = partition === '' && places.length < partitions;
    return html`<p class="dim" role="status">
      ${error ? html`<span class="t-bad">${error}</span> ` : nothing}${
        progress
          ? `Searched ${exact(progress.scanned)} of ${exact(progress.total)} offsets in ` +
            `${places.length === 1 ? `partition ${places[0]}` : `${places.length} partitions`}, ` +
            `${exact(progress.matches.length)} ${progress.matches.length === 1 ? 'match' : 'matches'}. `
          : 'Searching… '
      }
      ${
        isDone
          ? nothing
          : html`<button
              @click=${() => {
                abort.abort();
                app.update();
              }}
            >
              Stop
            </button>`
      }
      ${
        isDone && key && hasOthers
          ? html`<button class="plain link" @click=${() => find(everywhere())}>Search all partitions</button>`
          : nothing
      }
    </p>`;
  };
  const follow = () => {
    const isFollowing = Boolean(source);
    stop();
    if (isFollowing) return app.update();
    source = new EventSource(path`/api/v1/topics/${topic}/stream` + query({ partition, format: format() }));
    source.onmessage = event => {
      if (!event.data) return;
      rows = newestFirst([parseRecords(event.data), ...rows]).slice(0, ROWS);
      app.update();
    };
    app.update();
  };
  const change = () => {
    stop();
    rows = [];
    selected = '';
    app.update();
    if (from === 'newest' || from === 'earliest' || place) found.refresh();
  };
  const switchFormat = () => {
    isRaw = !isRaw;
    if (running) return find(running.progress?.partitions);
    const isFollowing = Boolean(source);
    stop();
    found.refresh();
    if (isFollowing) follow();
  };
  const choose = (/** @type {Row} */ row) => {
    selected = idOf(row) === selected ? '' : idOf(row);
    app.update();
  };
  /** The record in `trace`. */ let traced = '';
  const trace = resource(() => {
    const [id, offset] = traced.split(':');
    return call(path`/api/v1/topics/${topic}/partitions/${id}/records/${offset}/trace`);
  });
  const readers = resource(async () => {
    const [id, offset] = traced.split(':').map(Number);
    const { groups, unknown } = await readersOf(topic);
    const found = groups.flatMap(({ groupId, offsets }) => {
      const place = offsets.find((/** @type {any} */ it) => it.partition === id);
      return place ? [{ groupId, missing: place.offset == null ? null : Math.max(0, offset + 1 - place.offset) }] : [];
    });
    return { found, unknown };
  });
  const hasFewGroups = () => app.overview?.groups.total <= GROUPS_ASKED_MAX;
  const readerList = () => {
    const { data, error } = readers;
    if (!data)
      return error
        ? html`<p class="t-bad">${error.message}</p>`
        : hasFewGroups()
          ? html`<p class="dim">Loading…</p>`
          : html`<p><button @click=${() => readers.refresh()}>Which groups have read it?</button></p>`;
    return html`<ul class="readers">
        ${data.found.map(
          ({ groupId, missing }) =>
            html`<li>
              ${mark(missing === 0 ? 'ok' : 'off')}<a class="link" href=${path`/groups/${groupId}`}>${groupId}</a
              ><span class="right dim"
                >${
                  missing === 0
                    ? 'has read it'
                    : missing == null
                      ? 'no committed offset'
                      : missing === 1
                        ? 'reads it next'
                        : `${count(missing - 1, 'record')} before it`
                }</span
              >
            </li>`,
        )}
      </ul>
      ${data.found.length ? nothing : html`<p class="dim">No group reads this partition.</p>`}${
        data.unknown > 0 ? html`<p class="dim">${count(data.unknown, 'other group')} not checked.</p>` : nothing
      }`;
  };
  const origin = (/** @type {Row} */ row) => {
    if (traced !== idOf(row)) {
      traced = idOf(row);
      trace.data = trace.error = readers.data = readers.error = null;
      trace.refresh();
      if (hasFewGroups()) readers.refresh();
    }
    if (trace.error)
      return trace.error.code === 'TRACE_GONE'
        ? 'Unknown. A leader remembers the producers of its latest batches only.'
        : trace.error.message;
    if (!trace.data) return 'Loading…';
    return client(trace.data.producer);
  };

  const choosePartition = (/** @type {any} */ event) => {
    // A number outside of the range is not sent.
    if (event.target.checkValidity()) partition = event.target.value || (partitions > PARTITIONS_MAX ? '0' : '');
    change();
  };
  const controls = () =>
    html`<div class="panel bar">
      <label
        >Partition
        ${
          partitions > PARTITIONS_MAX
            ? html`<input type="number" min="0" max=${partitions - 1} .value=${partition} @change=${choosePartition} />`
            : html`<select @change=${choosePartition}>
                <option value="" ?selected=${partition === ''}>all</option>
                ${Array.from(
                  { length: partitions },
                  (_, id) => html`<option value=${id} ?selected=${partition === String(id)}>${id}</option>`,
                )}
              </select>`
        }</label
      >
      <label
        >From
        <select
          @change=${(/** @type {any} */ event) => {
            from = event.target.value;
            place = '';
            change();
          }}
        >
          ${['newest', 'earliest', 'time', 'offset'].map(
            name => html`<option ?selected=${from === name}>${name}</option>`,
          )}
        </select></label
      >
      ${
        from === 'time'
          ? html`<label
              ><span class="hidden">Time</span
              ><input
                type="datetime-local"
                step="1"
                .value=${place}
                @change=${(/** @type {any} */ event) => {
                  place = event.target.value;
                  change();
                }}
            /></label>`
          : from === 'offset'
            ? html`<label
                ><span class="hidden">Offset</span
                ><input
                  type="number"
                  min="0"
                  .value=${place}
                  @change=${(/** @type {any} */ event) => {
                    place = event.target.value;
                    change();
                  }}
              /></label>`
            : nothing
      }
      <form
        class="find-records"
        @submit=${(/** @type {Event} */ event) => {
          event.preventDefault();
          find();
        }}
      >
        <input
          aria-label="Key"
          placeholder="Key"
          .value=${key}
          spellcheck="false"
          autocomplete="off"
          @input=${(/** @type {any} */ event) => {
            key = event.target.value;
          }}
        />
        <input
          aria-label="Text in the value, or a condition"
          placeholder="Text, or value.total&gt;100"
          .value=${text}
          spellcheck="false"
          autocomplete="off"
          @input=${(/** @type {any} */ event) => {
            text = event.target.value;
          }}
        /><button>Search</button>
      </form>
      <label class="dim" title="Do not decode records with their schemas"
        ><input type="checkbox" .checked=${isRaw} @change=${switchFormat} /> Raw bytes</label
      >
      ${choice.button()}
      <button class="right" aria-pressed=${String(Boolean(source))} @click=${follow}>
        ${source ? 'Stop' : 'Follow new records'}
      </button>
    </div>`;

  /** Reads the record again, because only base64 keeps the line breaks of JSON. @param {Row} row */
  const produceAgain = async row => {
    const [found] = await readFrom(row.partition, row.offset, 1, 'base64').then(
      page => page.records,
      () => [],
    );
    const stored = found?.offset === row.offset ? found : row;
    openForm(produce(topic, shown(stored.key)?.text, shown(stored.value)?.text, headerLines(stored), true));
  };
  const detail = (/** @type {Row} */ row) => {
    const { key, value, text } = contentOf(row);
    const rest = value && !value.isBinary ? value.text.length - TEXT_MAX : 0;
    const link = path`/topics/${topic}` + query({ partition: row.partition, offset: row.offset, raw: isRaw });
    return html`<aside class="panel rec" aria-label="Record">
      <h2>
        ${topic}-${row.partition}, offset ${exact(row.offset)}<span>${sizeOf(value)}</span
        ><button class="plain link" @click=${() => choose(row)}>Close</button>
      </h2>
      <p class="dim" title=${utc(row.timestamp)}>${moment(row.timestamp)}</p>
      <h3>Key</h3>
      ${schemaNote(row.keySchema)}
      <pre tabindex="0">${key?.text ?? 'none'}</pre>
      <h3>Value${value?.isBinary ? ', hexadecimal' : ''}</h3>
      ${schemaNote(row.valueSchema)}
      <pre tabindex="0">${text}</pre>
      ${rest > 0 ? html`<p class="dim">and ${exact(rest)} more characters</p>` : nothing}
      ${
        row.headers?.length
          ? html`<h3>Headers</h3>
              <table class="pairs">
                <tbody>
                  ${row.headers.map(
                    it =>
                      html`<tr>
                        <th scope="row">${it.key}</th>
                        <td><code>${shown(it.value)?.text ?? 'null'}</code></td>
                      </tr>`,
                  )}
                </tbody>
              </table>`
          : nothing
      }
      <h3>Written by</h3>
      <p role="status">${origin(row)}</p>
      ${trace.data ? journey(trace.data) : nothing}
      <h3>Read by</h3>
      ${readerList()}
      <div class="buttons">
        ${[key, value].some(it => it && !it.isPlain) ? nothing : html`<button @click=${() => produceAgain(row)}>Produce again…</button>`}
        <button @click=${() => copy(location.origin + link, 'link')}>Copy link</button>
      </div>
    </aside>`;
  };

  return {
    refresh: () => (source || running ? Promise.resolve() : found.refresh()),
    close: stop,
    /** @param {number} count */
    setPartitions(count) {
      partitions = count;
      if (count > PARTITIONS_MAX && partition === '') partition = '0';
    },
    command: () => {
      const [selectedId, selectedOffset] = selected.split(':');
      const consume = `dmq consume ${shell(topic)}${isRaw ? ' --raw' : ''}`;
      const format = isRaw ? '' : 'decoded';
      if (selected)
        return read(
          path`/api/v1/topics/${topic}/partitions/${selectedId}/records` +
            query({ offset: selectedOffset, maxRecords: 1, format }),
          `${consume} -p ${shell(selectedId)} --from ${shell(selectedOffset)} -n 1`,
        );
      const id = partition || (rows[0]?.partition ?? 0);
      const offset = from === 'newest' ? 'earliest' : position();
      if (key || text) {
        const filter = filterOf(text);
        const options = Object.entries({ partition, key, grep: filter.contains, where: filter.where }).filter(
          ([, value]) => value,
        );
        return read(
          path`/api/v1/topics/${topic}/partitions/${id}/records` + query({ offset, key, ...filter, format }),
          `${consume} ${options.map(([name, value]) => `--${name} ${shell(value)}`).join(' ')}`,
        );
      }
      const place = from === 'newest' ? '--tail 100' : `--from ${shell(offset.replace('timestamp:', ''))}`;
      return read(
        path`/api/v1/topics/${topic}/partitions/${id}/records` + query({ offset, format }),
        `${consume} ${place}${partition ? ` -p ${shell(partition)}` : ''}`,
      );
    },
    view() {
      const current = rows.find(row => idOf(row) === selected);
      const missing = found.data?.missing ?? [];
      const schemaOf = (/** @type {Row} */ row) => schemaName(row.valueSchema ?? row.keySchema);
      const hasSchemas = new Set(rows.map(schemaOf)).size > 1;
      const columns = choice.columns(running ? searchedField(searched, rows) : undefined);
      // Phones have room for the fields or for the value.
      const valueClass = columns.length ? 'wide' : '';
      const hasSizes = !rows.length || rows.some(row => row.value?.size !== undefined || !row.value?.text);
      return html`${controls()}${choice.view(rows)}${status()}${histogram(running?.progress)}${
          found.error ? html`<p class="t-bad" role="alert">${found.error.message}</p>` : nothing
        }
        ${missing.length ? html`<p class="t-warn" role="status">Partitions without a response: ${missing.join(', ')}</p>` : nothing}
        <div class=${current ? 'with-panel' : ''}>
          <table class="records">
            <thead>
              <tr>
                <th>Time</th>
                <th class="num wide">Partition</th>
                <th class="num wide">Offset</th>
                <th class="wide">Key</th>
                ${columns.map(name => html`<th class="cut">${name}</th>`)}
                <th class=${valueClass}>Value</th>
                ${hasSchemas ? html`<th class="wide">Schema</th>` : nothing}${hasSizes ? html`<th class="num">Size</th>` : nothing}
              </tr>
            </thead>
            <tbody>
              ${repeat(rows, idOf, row => {
                const key = shown(row.key, SHOWN_CHARS);
                const value = shown(row.value, SHOWN_CHARS);
                const error = row.valueSchema?.error ?? row.keySchema?.error;
                return html`<tr class=${idOf(row) === selected ? 'sel' : ''} @click=${() => choose(row)}>
                  <td>
                    <button
                      data-row
                      class="plain"
                      aria-expanded=${String(idOf(row) === selected)}
                      title=${utc(row.timestamp)}
                    >
                      ${exactTime(row.timestamp)}
                    </button>
                  </td>
                  <td class="num dim wide">${row.partition}</td>
                  <td class="num dim wide">${exact(row.offset)}</td>
                  <td class="cut wide"><code>${key?.text ?? ''}</code></td>
                  ${columns.map(name => html`<td class="cut"><code>${fieldsOf(row).get(name)?.slice(0, SHOWN_CHARS)}</code></td>`)}
                  <td class=${`cut ${valueClass}`}>
                    ${error ? html`<span class="t-warn" title=${error}>Not decoded </span>` : nothing}<code
                      >${value?.text ?? 'null'}</code
                    >
                  </td>
                  ${
                    hasSchemas ? html`<td class="cut dim wide">${schemaOf(row)}</td>` : nothing
                  }${hasSizes ? html`<td class="num dim">${sizeOf(value)}</td>` : nothing}
                </tr>`;
              })}
            </tbody>
          </table>
          ${current ? detail(current) : nothing}
        </div>
        ${found.data && !rows.length && !running ? html`<p class="dim">There are no records here.</p>` : nothing}`;
    },
  };
}
