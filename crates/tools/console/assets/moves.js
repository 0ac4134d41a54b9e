// @ts-check
/** Replicas that move between brokers: drains, rebalances and cordons. */
import { html, nothing, repeat } from './view.js';
import { call, path } from './api.js';
import { app, change, openForm, read, resource } from './state.js';
import { bytes, capital, count, duration, exact, moment, names, shell } from './format.js';
import { mark } from './charts.js';
import { failure, withCode, withoutData } from './refusal.js';

/** @typedef {import('./state.js').Action} Action */
/** @typedef {{time: number, missingBytes: number}} Sample */

const MOVES = '/api/v1/moves';
const CONFIGS = '/api/v1/metadata/broker-configs';
const THROTTLED_RATE = 'follower.replication.throttled.rate';
/** The number of moves that a preview lists. */
const PREVIEW_ROWS = 20;
/** The rate of moves that this console has not started is measured over this time. */
const RATE_WINDOW_MS = 30000;

/** @param {(string | number)[]} ids */
const brokersNamed = ids => `broker${ids.length === 1 ? '' : 's'} ${names(ids)}`;
/** @param {number} rate */
const limit = rate => (rate ? `at most ${bytes(rate)}/s for each broker` : 'without a limit');
/** @param {string[]} notes */
const noteList = notes =>
  notes.map(
    note =>
      html`<p class=${note.startsWith('warning') ? 't-warn' : 'dim'}>
        ${withCode(capital(note).replace(/\.?$/, '.'))}
      </p>`,
  );
/** @param {string} before @param {string} after */
const fromTo = (before, after) =>
  before === after ? html`<td class="num dim">${before}</td>` : html`<td class="num">${before} → <b>${after}</b></td>`;

/** @param {any} plan */
function planView({ moves, total, bytes: size, brokers, notes, throttle }) {
  if (!total)
    return html`<p role="status">No replica has to move.</p>
      ${noteList(notes)}`;
  const received = Math.max(...brokers.map((/** @type {any} */ it) => it.after.bytes - it.before.bytes));
  return html`<p role="status">
      <b>${count(total, 'partition')} will change, with ${bytes(size)} to copy</b>,
      ${limit(throttle)}.${
        throttle && received > throttle ? ` That takes about ${duration((received / throttle) * 1000)} or more.` : ''
      }
    </p>
    <table class="plan">
      <thead>
        <tr>
          <th>Broker</th>
          <th class="num">Replicas</th>
          <th class="num wide">Preferred leader</th>
          <th class="num">Data</th>
        </tr>
      </thead>
      <tbody>
        ${brokers.map(
          (/** @type {any} */ { brokerId, before, after }) =>
            html`<tr>
              <td>${brokerId}</td>
              ${fromTo(exact(before.replicas), exact(after.replicas))}
              <td class="num dim wide">${exact(before.leaders)} → ${exact(after.leaders)}</td>
              ${fromTo(bytes(before.bytes), bytes(after.bytes))}
            </tr>`,
        )}
      </tbody>
    </table>
    <details>
      <summary>${total > PREVIEW_ROWS ? `The first ${PREVIEW_ROWS} moves` : 'All moves'}</summary>
      <table>
        <thead>
          <tr>
            <th>Partition</th>
            <th>Replicas</th>
            <th class="num wide">To copy</th>
          </tr>
        </thead>
        <tbody>
          ${moves.slice(0, PREVIEW_ROWS).map(
            (/** @type {any} */ it) =>
              html`<tr>
                <td class="wrap">${it.topicName}:${it.partition}</td>
                <td class="wrap">${it.from.join(', ')} → ${it.replicas.join(', ')}</td>
                <td class="num dim wide">${bytes(it.bytes)}</td>
              </tr>`,
          )}
        </tbody>
      </table>
    </details>
    ${noteList(notes)}`;
}

/**
 * The form of a drain or a rebalance.
 * @param {Pick<Action, 'title' | 'text' | 'button' | 'fields'>} form @returns {Action}
 */
function moveReplicas(form) {
  const idsOf = (/** @type {Record<string, string>} */ { brokers }) => brokers?.split(/[\s,]+/).filter(Boolean);
  const body = (/** @type {Record<string, string>} */ values) => ({
    drain: idsOf(values)?.map(id => (/^\d+$/.test(id) ? Number(id) : id)),
    throttle: values.throttle,
  });
  return {
    ...form,
    fields: [
      ...form.fields,
      { name: 'throttle', label: 'Throttle', value: '50MiB/s', hint: 'for each broker; 0 means unlimited' },
    ],
    command(values) {
      const ids = idsOf(values);
      return change(
        'POST',
        MOVES,
        body(values),
        `dmq ${ids ? ['broker drain', ...ids.map(shell)].join(' ') : 'cluster rebalance'} --throttle ${shell(values.throttle)}`,
      );
    },
    preview: async values =>
      idsOf(values)?.length === 0
        ? nothing
        : planView(await call(MOVES, { method: 'POST', body: { ...body(values), dryRun: true } })),
    async submit(values) {
      await call(MOVES, { method: 'POST', body: body(values) });
      if (location.pathname !== '/moves') app.go('/moves');
      return `Started the ${idsOf(values) ? 'drain' : 'rebalance'}.`;
    },
  };
}

/** @param {string | number} [id] */
export const drain = (id = '') =>
  moveReplicas({
    title: 'Drain brokers',
    button: 'Drain',
    text: 'Cordons the brokers and moves all their replicas to other brokers. Clients keep working.',
    fields: [{ name: 'brokers', label: 'Brokers', value: String(id), hint: 'one or more ids' }],
  });

export const rebalance = () =>
  moveReplicas({
    title: 'Rebalance the cluster',
    button: 'Rebalance',
    fields: [],
    text: 'Spreads replicas, data and leaders evenly over all brokers that are not cordoned. Clients keep working.',
  });

/** @param {string | number} id @param {boolean} isCordoned The new state. @returns {Action} */
export function cordon(id, isCordoned) {
  const url = path`/api/v1/metadata/brokers/${id}/configs`;
  const body = { configs: { 'cordoned.log.dirs': isCordoned ? '*' : null } };
  const verb = isCordoned ? 'Cordon' : 'Uncordon';
  return {
    title: `${verb} broker ${id}`,
    button: verb,
    fields: [],
    text: isCordoned
      ? 'The broker keeps its replicas, but gets no new ones. A new topic is refused if it needs more brokers than remain.'
      : 'The broker can get new replicas again. A rebalance moves existing ones to it.',
    command: () => change('PATCH', url, body, `dmq broker ${verb.toLowerCase()} ${id}`),
    async submit() {
      await call(url, { method: 'PATCH', body });
      return `${verb}ed broker ${id}.`;
    },
  };
}

/** @param {any} state @returns {Action} */
const cancel = ({ moves, total }) => ({
  title: 'Cancel the moves',
  button: 'Cancel the moves',
  fields: [],
  text:
    `${count(total, 'partition')} in progress will keep the old replicas. Finished moves and cordons stay. ` +
    `If a dmq command is moving replicas, stop it first, or it starts its next moves.`,
  command: () =>
    change(
      'DELETE',
      MOVES,
      undefined,
      total
        ? `dmq topic cancel-reassign ${moves.map((/** @type {any} */ it) => `${it.topicName}:${it.partition}`).join(' ')}`
        : '',
    ),
  async submit() {
    const { canceled, refusals } = await call(MOVES, { method: 'DELETE' });
    const title = `Canceled ${count(canceled, 'move')}`;
    return refusals.length
      ? {
          title,
          view: () =>
            html`<p>These moves continue:</p>
              ${noteList(refusals)}`,
        }
      : `${title}.`;
  },
});

/** @returns {Action} */
function removeThrottle() {
  const body = { configs: { [THROTTLED_RATE]: null } };
  return {
    title: 'Remove the throttle',
    button: 'Remove',
    fields: [],
    text: 'Throttled replicas copy at full speed again.',
    command: () => change('PATCH', CONFIGS, body, `dmq cluster config --reset ${THROTTLED_RATE}`),
    async submit() {
      await call(CONFIGS, { method: 'PATCH', body });
      return 'Removed the throttle.';
    },
  };
}

/** The buttons of one broker. @param {{brokerId: number, cordoned?: boolean}} broker @param {string} [style] */
export const brokerButtons = ({ brokerId, cordoned }, style = '') =>
  html`<button class=${style} @click=${() => openForm(cordon(brokerId, !cordoned))}>
      ${cordoned ? 'Uncordon…' : 'Cordon…'}
    </button>
    <button class=${style} @click=${() => openForm(drain(brokerId))}>Drain…</button>`;

/** The time that the missing bytes need at the rate between the samples. @param {Sample[]} samples */
export function timeLeft(samples) {
  const first = samples[0];
  const last = samples.at(-1);
  return last && first.missingBytes > last.missingBytes
    ? (last.missingBytes * (last.time - first.time)) / (first.missingBytes - last.missingBytes)
    : null;
}

/** @param {number} copied @param {number} total */
function bar(copied, total) {
  const share = total ? Math.min(100, (100 * copied) / total) : 0;
  return html`<div class="tape" aria-hidden="true">
    <i class="read" style=${`width:${share}%`}></i><i class="todo" style=${`left:${share}%`}></i
    ><i class="at" style=${`left:${share}%`}></i>
  </div>`;
}

/** @param {number} copied @param {number} total @param {number | null} leftMs */
const copyText = (copied, total, leftMs) =>
  `${bytes(copied)} of ${bytes(total)} copied${leftMs ? `, about ${duration(Math.max(1000, leftMs))} left` : ''}`;

/** The current or the last run of this console. @param {any} run */
function runView({ drain: ids, owner, throttle, startedAt, endedAt, notes, stopped, problem }) {
  const subject = ids ? `The drain of ${brokersNamed(ids)}` : 'The rebalance';
  const state = !endedAt
    ? 'is running'
    : problem
      ? 'has failed'
      : stopped
        ? `was stopped, because ${stopped}`
        : 'is complete';
  return html`<section>
    <h2>${subject} ${state}.</h2>
    <p>
      Started at ${moment(startedAt)}${owner ? ` by ${owner}` : ''},
      ${limit(throttle)}.${endedAt ? ` Ended at ${moment(endedAt)}.` : ''}${
        problem || stopped ? ' Start it again to move the remaining replicas.' : ''
      }
    </p>
    ${failure(problem && { code: problem.code, message: problem.detail })}${noteList(notes)}
    ${
      ids && endedAt && !problem && !stopped
        ? html`<p class="dim">
              To remove ${ids.length === 1 ? 'the broker, stop its process' : 'the brokers, stop their processes'}, then
              run:
            </p>
            <pre class="command">dmq broker remove ${ids.join(' ')}</pre>`
        : nothing
    }
  </section>`;
}

/** @param {any} it */
const moveRow = it =>
  html`<tr>
    <td class="cut"><a data-row href=${path`/topics/${it.topicName}`}>${it.topicName}:${it.partition}</a></td>
    <td class="dim wide">${it.removing.join(', ') || '–'}</td>
    <td>${it.adding.join(', ') || '–'}</td>
    <td class="draw wide">${it.bytes == null ? nothing : bar(it.bytes - it.missingBytes, it.bytes)}</td>
    <td class="num">${it.bytes == null ? 'unknown' : `${bytes(it.bytes - it.missingBytes)} of ${bytes(it.bytes)}`}</td>
  </tr>`;

/** @param {any} it */
const brokerRow = it =>
  html`<tr>
    <td>
      <a data-row href=${`/brokers/${it.brokerId}`}><b>${it.brokerId}</b></a>
    </td>
    <td class="wrap">
      <span class="say"
        >${mark(it.status !== 'ONLINE' ? 'bad' : it.cordoned ? 'off' : 'ok')}${it.status}${it.cordoned ? ', cordoned' : ''}</span
      >
    </td>
    <td class="dim wide cut">${it.rack ?? '–'}</td>
    <td class="num dim wide">${exact(it.leaderPartitions)}</td>
    <td class="num">${exact(it.replicaPartitions)}</td>
    <td class="actions">${brokerButtons(it, 'plain link')}</td>
  </tr>`;

/** @param {any} state @param {Sample[]} samples */
function answer({ run, total, bytes: size, missingBytes }, samples) {
  if (run && !run.endedAt) {
    const { progress: it } = run;
    const title = run.drain ? `Draining ${brokersNamed(run.drain)}` : 'Rebalancing the cluster';
    return it
      ? html`<h1>${title}: ${exact(it.movedPartitions)} of ${count(it.partitions, 'partition')} moved.</h1>
          <p>${copyText(it.copiedBytes, it.bytes, it.leftMs)}.</p>
          ${bar(it.copiedBytes, it.bytes)}`
      : html`<h1>${title}.</h1>
          <p>Planning the moves…</p>`;
  }
  if (!total)
    return html`<h1>No replicas are moving.</h1>
      <p>Drain a broker before you remove it. Rebalance the cluster after you add one.</p>`;
  return html`<h1>${count(total, 'partition')} ${total === 1 ? 'is' : 'are'} moving.</h1>
    <p>
      ${size == null ? '' : `${copyText(size - missingBytes, size, timeLeft(samples))}. `}These moves do not belong to a
      run of this console, so more may follow.
    </p>`;
}

/** @returns {import('./state.js').Page} */
export function movesPage() {
  /** @type {Sample[]} */ let samples = [];
  const state = resource(async () => {
    const found = await call(MOVES);
    const time = Date.now();
    const { missingBytes } = found;
    // The next batch starts a new measurement.
    samples = missingBytes
      ? [
          ...samples.filter(it => it.time > time - RATE_WINDOW_MS && it.missingBytes >= missingBytes),
          { time, missingBytes },
        ]
      : [];
    return found;
  });
  const brokers = resource(() => call('/api/v1/metadata/brokers'));
  const throttle = resource(async () =>
    Number((await call(`${CONFIGS}?consistency=linearizable`)).configs[THROTTLED_RATE]),
  );
  const isRunning = () => state.data.run && !state.data.run.endedAt;
  const isMoving = () => isRunning() || state.data.total > 0;
  return {
    title: 'Moves',
    section: '/moves',
    interval: 1000,
    async refresh() {
      await Promise.all([state.refresh(), brokers.refresh()]);
      // Only a throttle without moves needs attention.
      if (state.data && !isMoving()) await throttle.refresh();
      else throttle.data = null;
    },
    command: () => read(MOVES, 'dmq topic reassignments'),
    view() {
      const { data } = state;
      if (!data) return withoutData('Moves', state.error);
      return html`<section class="answer">
          <div class="acts">
            ${isMoving() ? html`<button @click=${() => openForm(cancel(data))}>Cancel the moves…</button>` : nothing}
            ${isRunning() ? nothing : html`<button @click=${() => openForm(rebalance())}>Rebalance…</button>`}
          </div>
          ${answer(data, samples)}
        </section>
        ${failure(state.error ?? brokers.error)}
        ${
          throttle.data && !isMoving()
            ? html`<p>
                <span class="say"
                  >${mark('warn')}<span
                    >The cluster has a throttle of ${bytes(throttle.data)}/s. A drain or a rebalance that was killed
                    leaves it behind.
                    <button class="plain link" @click=${() => openForm(removeThrottle())}>
                      Remove the throttle…
                    </button></span
                  ></span
                >
              </p>`
            : nothing
        }
        ${data.run ? runView(data.run) : nothing}
        ${
          data.total
            ? html`<section>
                <h2>In progress</h2>
                <table>
                  <thead>
                    <tr>
                      <th>Partition</th>
                      <th class="wide">From</th>
                      <th>To</th>
                      <th class="wide"><span class="hidden">Progress</span></th>
                      <th class="num">Copied</th>
                    </tr>
                  </thead>
                  <tbody>
                    ${repeat(data.moves, (/** @type {any} */ it) => `${it.topicName}:${it.partition}`, moveRow)}
                  </tbody>
                </table>
                ${data.total > data.moves.length ? html`<p class="faint">and ${exact(data.total - data.moves.length)} more</p>` : nothing}
              </section>`
            : nothing
        }
        ${
          brokers.data
            ? html`<section>
                <h2>Brokers</h2>
                <table>
                  <thead>
                    <tr>
                      <th>Broker</th>
                      <th>Status</th>
                      <th class="wide">Rack</th>
                      <th class="num wide">Leads</th>
                      <th class="num">Replicas</th>
                      <th><span class="hidden">Actions</span></th>
                    </tr>
                  </thead>
                  <tbody>
                    ${repeat(brokers.data, (/** @type {any} */ it) => it.brokerId, brokerRow)}
                  </tbody>
                </table>
              </section>`
            : nothing
        }`;
    },
  };
}
