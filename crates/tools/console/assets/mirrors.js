// @ts-check
/** Mirrors of other clusters, and the topics that were restored from backups. */
import { html, nothing, repeat } from './view.js';
import { call, path, query } from './api.js';
import { app, change, openForm, read, resource } from './state.js';
import { count, exact, names, shell } from './format.js';
import { heading, mark } from './charts.js';
import { filterInput } from './lists.js';
import { failure, withCode, withoutData } from './refusal.js';

/** @typedef {import('./state.js').Action} Action */

const MIRRORS = '/api/v1/mirrors';
/** The number of topics of a mirror, and of restored topics, that are shown. */
const ROWS = 100;

/**
 * The entries of the key-value store below a prefix.
 * @param {string} prefix
 * @returns {Promise<{name: string, value: any}[]>}
 */
const entries = async prefix =>
  (await call(`/api/v1/kv/keys${query({ prefix })}`)).keys.map((/** @type {any} */ { key, value }) => ({
    name: key.slice(prefix.length),
    value,
  }));

/** For the search. It does not contact the sources. */
export const mirrorNames = async () =>
  (await entries('_mirrors/definitions/')).map(({ name }) => ({
    kind: 'mirror',
    name,
    path: `/mirrors${query({ filter: name })}`,
    note: 'mirror',
  }));

/** @param {any} topic */
const phaseOf = ({ phase, failures }) =>
  phase === 'copying' ? (failures.length ? 'failed' : 'copying') : phase === 'promoted' ? phase : 'promotion';
const isPromoted = (/** @type {any} */ { topics, schemas }) =>
  schemas?.promoted !== false && topics.length > 0 && topics.every((/** @type {any} */ it) => it.phase === 'promoted');

/** The records that a mirror still has to copy, or `null` if a lag is unknown. @param {any} mirror */
function lagOf({ topics }) {
  const lags = topics.filter((/** @type {any} */ it) => it.phase !== 'promoted').map((/** @type {any} */ it) => it.lag);
  return !lags.length || lags.includes(null)
    ? null
    : lags.reduce((/** @type {number} */ sum, /** @type {number} */ lag) => sum + lag, 0);
}

/**
 * Completes the sentence that begins with the name.
 * @param {any} mirror
 * @returns {['ok' | 'warn' | 'bad' | 'off', string]}
 */
export function stateOf(mirror) {
  const failed = mirror.topics.filter((/** @type {any} */ it) => phaseOf(it) === 'failed');
  const lag = lagOf(mirror);
  if (mirror.schemas?.error && !mirror.stopped) return ['bad', 'cannot copy the schemas'];
  if (isPromoted(mirror)) return ['off', 'is promoted'];
  if (mirror.stopped) return ['off', 'is stopped'];
  if (failed.length) return ['bad', `cannot copy ${names(failed.map((/** @type {any} */ it) => it.topic))}`];
  if (!mirror.runner) return ['warn', 'has no process that copies it'];
  if (mirror.sourceError) return ['warn', 'has an unknown lag'];
  return ['ok', lag == null ? 'is copying' : lag ? `is ${count(lag, 'record')} behind` : 'has caught up'];
}

/** The same findings as in `dmq mirror status`. @param {any} mirror @returns {string[]} */
function problemsOf(mirror) {
  const name = shell(mirror.mirror);
  const isIdle = !mirror.runner && !mirror.stopped && !isPromoted(mirror);
  return [
    ...(mirror.sourceError && !isPromoted(mirror)
      ? [`The source does not respond to the console: ${mirror.sourceError}`]
      : []),
    ...(mirror.schemas?.error ? [`Schemas: ${mirror.schemas.error}.`] : []),
    ...(!isIdle
      ? []
      : [
          mirror.external
            ? `It needs its own process. Start it with \`dmq mirror run ${name}\`.`
            : `If this lasts, look for \`mirror.failed\` in the logs of the brokers, or run \`dmq mirror run ${name}\`.`,
        ]),
    ...mirror.topics.flatMap((/** @type {any} */ { topic, phase, failures, missing, keepsRecords }) => [
      ...failures.map(
        (/** @type {any} */ it) => `${topic}${it.partition == null ? '' : `-${it.partition}`}: ${it.reason}.`,
      ),
      ...(keepsRecords && phase !== 'promoted'
        ? [`${topic}: the copy keeps records that the source deletes: ${keepsRecords}.`]
        : []),
      ...missing.map(
        (/** @type {any} */ it) =>
          `${topic}-${it.partition}: the source had deleted the offsets from ${it.start} to ${it.end} before they were copied.`,
      ),
    ]),
  ].slice(0, ROWS);
}

/** @param {any} mirror @param {boolean} stopped @returns {Action} */
function setStopped({ mirror: name, external }, stopped) {
  const url = MIRRORS + path`/${name}`;
  const verb = stopped ? 'Stop' : 'Resume';
  return {
    title: `${verb} the mirror ${name}`,
    button: verb,
    fields: [],
    text: stopped
      ? 'Its topics stay read-only and fall behind. Records that the source deletes in the meantime are never copied.'
      : `${external ? `It continues when you run dmq mirror run ${shell(name)}.` : 'A broker continues within a few seconds.'} ` +
        `Only the dmq command also copies new ACLs and quotas at once.`,
    command: () =>
      change(
        'PATCH',
        url,
        { stopped },
        stopped ? `dmq mirror stop ${shell(name)}` : `dmq mirror start ${shell(name)}${external ? ' --external' : ''}`,
      ),
    async submit() {
      await call(url, { method: 'PATCH', body: { stopped } });
      return `${stopped ? 'Stopped' : 'Resumed'} ${name}.`;
    },
  };
}

/** @param {any} mirror @returns {Action} */
function remove({ mirror: name, topics }) {
  const url = MIRRORS + path`/${name}`;
  return {
    title: `Delete the mirror ${name}`,
    button: 'Delete',
    confirm: name,
    fields: [],
    text:
      `This cluster keeps its ${count(topics.length, 'topic')}. ` +
      `Topics that are not promoted stay read-only, and promoted ones can no longer be copied back.`,
    command: () => change('DELETE', url, undefined, `dmq mirror stop ${shell(name)} --delete`),
    async submit() {
      await call(url, { method: 'DELETE' });
      return `Deleted ${name}.`;
    },
  };
}

/** The steps that need access to the source, and therefore `dmq`. @param {any} mirror */
function nextCommands(mirror) {
  const name = shell(mirror.mirror);
  const step = (/** @type {string} */ text, /** @type {string} */ command) =>
    html`<p class="dim">${text}</p>
      <pre class="command">dmq mirror ${command}</pre>`;
  return html`${
      mirror.hasSourceConfig && !isPromoted(mirror)
        ? step('The console does not use the login for the source. This command shows the lag:', `status ${name}`)
        : nothing
    }
    <details>
      <summary>Move the clients</summary>
      ${
        isPromoted(mirror)
          ? nothing
          : [
              step('Check whether the topics can become writable here:', `promote ${name} --dry-run`),
              step('Stop the clients of the source, then promote the topics:', `promote ${name}`),
            ]
      }
      ${step('To return after a promotion, write the new records to the source:', `back ${name}`)}
    </details>`;
}

/** @param {any} it */
const topicRow = it =>
  html`<tr>
    <td class="cut"><a data-row href=${path`/topics/${it.name}`}>${it.name}</a></td>
    <td class="cut dim wide">${it.topic}</td>
    <td class=${phaseOf(it) === 'failed' ? 't-bad' : ''}>${phaseOf(it)}</td>
    <td class="num">${it.lag == null && it.phase !== 'promoted' ? 'unknown' : exact(it.lag)}</td>
  </tr>`;

/** @param {any} mirror */
function mirrorView(mirror) {
  const { topics, stopped } = mirror;
  const [state, text] = stateOf(mirror);
  const problems = problemsOf(mirror);
  return html`<section class="mirror">
    <div class="head">
      <h2><span class="say">${mark(state)}${mirror.mirror} ${text}.</span></h2>
      <span class="right actions"
        ><button class="plain link" @click=${() => openForm(setStopped(mirror, !stopped))}>
          ${stopped ? 'Resume…' : 'Stop…'}
        </button>
        <button class="plain link" @click=${() => openForm(remove(mirror))}>Delete…</button></span
      >
    </div>
    <p class="dim">From ${mirror.source.join(', ')}${mirror.runner ? `, copied by ${mirror.runner}` : ''}.</p>
    ${
      problems.length
        ? html`<ul class="problems">
            ${problems.map(
              it =>
                html`<li>
                  ${mark('warn')}
                  <div>${withCode(it)}</div>
                </li>`,
            )}
          </ul>`
        : nothing
    }
    ${
      topics.length
        ? html`<table>
            <thead>
              <tr>
                <th>Topic</th>
                <th class="wide">At the source</th>
                <th>Phase</th>
                <th class="num">Lag in records</th>
              </tr>
            </thead>
            <tbody>
              ${repeat(topics.slice(0, ROWS), (/** @type {any} */ it) => it.topic, topicRow)}
            </tbody>
          </table>`
        : nothing
    }
    ${topics.length > ROWS ? html`<p class="faint">and ${exact(topics.length - ROWS)} more</p>` : nothing}${nextCommands(mirror)}
  </section>`;
}

/** Unfinished restores have a mark with the topic's name, and finished ones a mark with its id. */
async function readRestores() {
  const marks = (await entries('_restores/')).filter(it => it.value?.backup);
  const finished = marks.filter(it => it.name.startsWith('origins/'));
  const unfinished = marks.filter(it => !finished.includes(it));
  return {
    unfinished: unfinished.slice(0, ROWS),
    backups: [...new Set(finished.map(it => it.value.backup))].map(backup => ({
      backup,
      topics: finished.filter(it => it.value.backup === backup).length,
    })),
  };
}

/** @param {Awaited<ReturnType<typeof readRestores>> | null} restores */
const backupView = restores =>
  html`<section>
    <h2>Backups</h2>
    <p>
      The cluster keeps no record of its backups, only of restores. This command lists the backups in a directory or a
      bucket:
    </p>
    <pre class="command">dmq backup list s3://backups/prod</pre>
    ${
      restores?.unfinished.length || restores?.backups.length
        ? html`<table>
            <thead>
              <tr>
                <th>Backup</th>
                <th>Restore</th>
              </tr>
            </thead>
            <tbody>
              ${restores.unfinished.map(
                ({ name, value }) =>
                  html`<tr>
                    <td class="cut">${value.backup}</td>
                    <td class="wrap">
                      <span class="say">${mark('warn')}The restore of ${name} is not finished.</span>
                    </td>
                  </tr>`,
              )}
              ${restores.backups.map(
                it =>
                  html`<tr>
                    <td class="cut">${it.backup}</td>
                    <td class="wrap">${count(it.topics, 'topic')} restored</td>
                  </tr>`,
              )}
            </tbody>
          </table>`
        : nothing
    }
  </section>`;

/** @param {{mirrors: any[], total: number}} list */
function headline({ mirrors, total }) {
  const worst =
    ['bad', 'warn'].map(state => mirrors.find(it => stateOf(it)[0] === state)).find(Boolean) ??
    (total === 1 && mirrors[0]);
  return worst
    ? `The mirror ${worst.mirror} ${stateOf(worst)[1]}.`
    : total
      ? `${exact(mirrors.filter(it => stateOf(it)[0] === 'ok').length)} of ${count(total, 'mirror')} are copying.`
      : 'This cluster mirrors no other cluster.';
}

/** @param {URLSearchParams} search @returns {import('./state.js').Page} */
export function mirrorsPage(search) {
  let filter = search.get('filter') ?? '';
  const list = resource(() => call(MIRRORS));
  const restores = resource(readRestores);
  return {
    title: 'Mirrors',
    section: '/mirrors',
    interval: 3000,
    refresh: async () => {
      await Promise.all([list.refresh(), restores.refresh()]);
    },
    command: () => read(MIRRORS, 'dmq mirror status'),
    view() {
      const { data } = list;
      if (!data) return withoutData('Mirrors', list.error);
      const found = data.mirrors.filter((/** @type {any} */ it) =>
        it.mirror.toLowerCase().includes(filter.toLowerCase()),
      );
      return html`<section class="answer">
          ${heading(headline(data))}
          <p>
            A mirror copies the topics and groups of another cluster, with their offsets. The copies are read-only until
            you promote them.
          </p>
        </section>
        ${
          data.total > 1 || filter
            ? filterInput(filter, text => {
                filter = text;
                app.update();
              })
            : nothing
        }${failure(list.error)}
        ${
          data.total
            ? repeat(found, (/** @type {any} */ it) => it.mirror, mirrorView)
            : html`<pre class="command">dmq mirror start old --from kafka.example.com:9092</pre>`
        }
        ${
          data.total > data.mirrors.length
            ? html`<p class="faint">and ${exact(data.total - data.mirrors.length)} more</p>`
            : nothing
        }${backupView(restores.data)}`;
    },
  };
}
