// @ts-check
/** Job queues, and the jobs of one queue. */
import { html, nothing, repeat } from './view.js';
import { call, path, query } from './api.js';
import { app, change, openForm, read, resource } from './state.js';
import { capital, count, duration, exact, moment, shell, utc } from './format.js';
import { heading, mark } from './charts.js';
import { addJob, createQueue, createSchedule, deleteSchedule, intervalText } from './enqueue.js';
import { failure, isRefused, withoutData } from './refusal.js';

const QUEUES = '/api/v1/queues';
const ROWS = 100;
/** The states of the API with their names for people. @type {Record<string, string>} */
const STATES = { ready: 'Waiting', scheduled: 'Scheduled', taken: 'Running', dead: 'Dead' };
/** The beginning of a body in the table. */
const BODY_CHARS = 200;

/**
 * @typedef {{name: string, ready: number, scheduled: number, taken: number, dead: number, readySince?: number,
 * waitingWorkers: number, paused: boolean, pauseReason?: string, explanation?: {healthy: boolean, text: string, next?:
 * string[]}, lastMinute: {done: number, failed: number}}} Queue
 */

/** @param {Queue} queue */
const isBehind = queue => queue.explanation?.healthy === false && !queue.pauseReason;

/** The first part of an explanation, and its evidence. @param {string} text */
const sentences = text => text.split(/; (.*)/s, 2).map((part, i) => `${i ? capital(part) : part}.`);

/**
 * Queues that cannot deliver or have dead jobs come first, then those with the most waiting jobs.
 * @param {Queue[]} queues
 */
export const byUrgency = queues =>
  [...queues].sort(
    (a, b) =>
      Number(!a.pauseReason) - Number(!b.pauseReason) ||
      b.dead - a.dead ||
      b.ready - a.ready ||
      a.name.localeCompare(b.name),
  );

/** @returns {import('./state.js').Page} */
export function jobsPage() {
  let filter = '';
  const queues = resource(async () => byUrgency(await call(QUEUES)));
  const row = (/** @type {Queue} */ it) =>
    html`<tr>
      <td class="cut">
        <span class="say"
          >${it.dead || it.pauseReason || isBehind(it) ? mark('warn') : nothing}<a
            data-row
            href=${path`/jobs/${it.name}`}
            >${it.name}</a
          >${it.paused || it.pauseReason ? ' (paused)' : ''}</span
        >
      </td>
      <td class="num">${exact(it.ready)}</td>
      <td class="num">${exact(it.taken)}</td>
      <td class=${it.dead ? 'num t-warn' : 'num'}>${exact(it.dead)}</td>
      <td class="num dim wide">${exact(it.scheduled)}</td>
      <td class="num dim wide">${exact(it.lastMinute.done)}</td>
      <td class="num dim wide">${it.readySince ? duration(Math.max(0, Date.now() - it.readySince)) : '–'}</td>
    </tr>`;
  return {
    title: 'Jobs',
    section: '/jobs',
    interval: 2000,
    refresh: () => queues.refresh(),
    command: () => read(QUEUES, 'dmq job list'),
    view() {
      const all = queues.data ?? [];
      const found = all.filter(it => it.name.toLowerCase().includes(filter.toLowerCase()));
      const dead = all.reduce((sum, it) => sum + it.dead, 0);
      if (!queues.data) return withoutData('Jobs', queues.error);
      const [behind, evidence = ''] = sentences(all.find(isBehind)?.explanation?.text ?? '');
      const isAnyBehind = all.some(isBehind);
      return html`<section class="answer">
          <div class="acts">
            ${all.length ? html`<button @click=${() => openForm(addJob())}>Add a job…</button>` : nothing}<button
              @click=${() => openForm(createQueue())}
            >
              Create a queue…
            </button>
          </div>
          <h1>
            ${isAnyBehind ? behind : dead ? `${count(dead, 'dead job')} in ${count(all.length, 'queue')}.` : count(all.length, 'job queue')}
          </h1>
          <p>
            ${
              evidence ||
              'Workers take jobs from queues. A job is dead when its last attempt has failed. It stays until you run it again or delete it.'
            }
          </p>
        </section>
        ${failure(queues.error)}
        ${
          all.length
            ? html`<label class="filter"
                  ><span class="hidden">Filter by name</span
                  ><input
                    data-filter
                    type="search"
                    placeholder="Filter by name"
                    .value=${filter}
                    spellcheck="false"
                    @input=${(/** @type {any} */ event) => {
                      filter = event.target.value;
                      app.update();
                    }}
                /></label>
                <table>
                  <thead>
                    <tr>
                      <th>Queue</th>
                      <th class="num">Waiting</th>
                      <th class="num">Running</th>
                      <th class="num">Dead</th>
                      <th class="num wide">Scheduled</th>
                      <th class="num wide">Done/min</th>
                      <th class="num wide">Oldest waits</th>
                    </tr>
                  </thead>
                  <tbody>
                    ${repeat(found.slice(0, ROWS), it => it.name, row)}
                  </tbody>
                </table>
                ${found.length > ROWS ? html`<p class="faint">and ${exact(found.length - ROWS)} more</p>` : nothing}`
            : html`<pre class="command">dmq job add mail '{"to": "ann"}' --create</pre>`
        }`;
    },
  };
}

/**
 * Runs dead jobs again: one of them, or all with an error.
 * @param {string} queue
 * @param {string} [id]
 * @returns {import('./state.js').Action}
 */
export const redrive = (queue, id) => {
  const url = path`/api/v1/queues/${queue}/redrive`;
  const body = (/** @type {Record<string, string>} */ { error }, /** @type {boolean} */ dryRun) => ({
    jobs: id ? [id] : undefined,
    errorContains: error || undefined,
    dryRun,
  });
  return {
    title: id ? `Run ${id} again` : `Run dead jobs of ${queue} again`,
    fields: id
      ? []
      : [{ name: 'error', label: 'Text in the last error', optional: true, hint: 'empty: all dead jobs' }],
    button: 'Run again',
    command: values =>
      change(
        'POST',
        url,
        body(values, false),
        `dmq job redrive ${shell(queue)}${id ? ` ${shell(id)}` : ''}${values.error ? ` --error ${shell(values.error)}` : ''} --execute`,
      ),
    async preview(values) {
      const { jobs, more } = await call(url, { method: 'POST', body: body(values, true) });
      return html`<p role="status">
        ${more ? 'More than ' : ''}${count(jobs.length, 'dead job')} will run
        again${jobs.length ? `: ${jobs.slice(0, 5).join(', ')}${jobs.length > 5 ? ', …' : ''}` : ''}.
      </p>`;
    },
    async submit(values) {
      const { jobs, more } = await call(url, { method: 'POST', body: body(values, false) });
      return `${count(jobs.length, 'job')} will run again.${more ? ' Repeat the action for the others.' : ''}`;
    },
  };
};

/** @param {string} queue @param {boolean} paused @returns {import('./state.js').Action} */
const pause = (queue, paused) => {
  const url = path`/api/v1/queues/${queue}`;
  return {
    title: `${paused ? 'Pause' : 'Continue'} ${queue}`,
    text: paused
      ? 'Workers get no jobs until you continue the queue. Running jobs are not affected.'
      : 'Workers get jobs again.',
    fields: [],
    button: paused ? 'Pause' : 'Continue',
    command: () => change('PUT', url, { paused }, `dmq job queue ${shell(queue)} --paused ${paused}`),
    async submit() {
      await call(url, { method: 'PUT', body: { paused } });
      return paused ? `${queue} is paused.` : `${queue} continues.`;
    },
  };
};

/** @param {string} queue @param {string} id @returns {import('./state.js').Action} */
const cancel = (queue, id) => {
  const url = path`/api/v1/queues/${queue}/jobs/${id}`;
  return {
    title: `Delete ${id}`,
    text: 'A worker that has the job may still finish it.',
    fields: [],
    button: 'Delete',
    command: () => change('DELETE', url, undefined, `dmq job cancel ${shell(queue)} ${shell(id)}`),
    async submit() {
      await call(url, { method: 'DELETE' });
      return `Deleted ${id}.`;
    },
  };
};

/** The next or the last event of a job. @param {any} job */
const when = ({ state, enqueuedAt, runAt, leaseEndsAt, failedAt }) => {
  const [word, at] =
    state === 'taken'
      ? ['lease ends', leaseEndsAt]
      : state === 'dead'
        ? ['failed', failedAt]
        : state === 'scheduled'
          ? ['runs', runAt]
          : ['enqueued', enqueuedAt];
  return at ? html`<span title=${utc(at)}>${word} ${moment(at)}</span>` : nothing;
};

/** @param {string} queue @param {any[]} schedules */
function scheduleTable(queue, schedules) {
  if (!schedules.length)
    return html`<p class="dim">
      There are no schedules. A schedule adds a job at an interval, or at the times of a cron expression.
    </p>`;
  const row = (/** @type {any} */ it) =>
    html`<tr>
      <td class="cut" title=${it.name}>${it.name}${it.pauseReason ? ' (paused)' : ''}</td>
      <td class="wrap">
        ${it.cron ? html`<code>${it.cron}</code> ${it.timezone ?? 'UTC'}` : `every ${intervalText(it.everyMs)}`}
      </td>
      <td class="dim wide" title=${utc(it.nextAt)}>${moment(it.nextAt)}</td>
      <td class="actions">
        <button class="plain link" @click=${() => openForm(deleteSchedule(queue, it.name))}>Delete…</button>
      </td>
    </tr>`;
  return html`<table>
      <thead>
        <tr>
          <th>Schedule</th>
          <th>Runs</th>
          <th class="wide">Next job</th>
          <th><span class="hidden">Actions</span></th>
        </tr>
      </thead>
      <tbody>
        ${repeat(schedules.slice(0, ROWS), it => it.name, row)}
      </tbody>
    </table>
    ${schedules.length > ROWS ? html`<p class="faint">and ${exact(schedules.length - ROWS)} more</p>` : nothing}`;
}

/** @param {string} name @param {URLSearchParams} search @returns {import('./state.js').Page} */
export function queuePage(name, search) {
  const url = path`/api/v1/queues/${name}`;
  const wanted = search.get('state') ?? '';
  const state = wanted in STATES ? wanted : 'ready';
  const showsSchedules = search.get('tab') === 'schedules';
  const queue = resource(() => call(url));
  const schedules = resource(() => /** @type {Promise<any[]>} */ (call(`${url}/schedules`)));
  const warning = (/** @type {string} */ what, /** @type {string} */ reason) =>
    html`<p class="t-warn">${what} is paused: ${reason}.</p>`;
  const list = resource(async () => {
    const { jobs, next } = await call(`${url}/jobs${query({ state, limit: ROWS })}`);
    // A body can have 64 KiB.
    return {
      jobs: jobs.map((/** @type {any} */ job) => ({
        ...job,
        text: (JSON.stringify(job.body) ?? '').slice(0, BODY_CHARS),
      })),
      hasMore: Boolean(next),
    };
  });
  const row = (/** @type {any} */ job) =>
    html`<tr>
      <td class="cut" title=${job.id}>${job.id}</td>
      <td class="cut" title=${job.error ?? nothing}>${job.error ? job.error : html`<code>${job.text}</code>`}</td>
      <td class="num wide">${job.attempt ?? 0} of ${job.maxAttempts}</td>
      <td class="dim wide">${when(job)}</td>
      <td class="num">
        ${
          state === 'dead'
            ? html`<button class="plain link" @click=${() => openForm(redrive(name, job.id))}>Run again…</button> `
            : nothing
        }<button class="plain link" @click=${() => openForm(cancel(name, job.id))}>Delete…</button>
      </td>
    </tr>`;
  return {
    title: name,
    section: '/jobs',
    parent: '/jobs',
    interval: 2000,
    refresh: async () => {
      await Promise.all([queue.refresh(), showsSchedules || list.refresh(), schedules.refresh()]);
    },
    command: () =>
      showsSchedules
        ? read(`${url}/schedules`, `dmq job schedules ${shell(name)}`)
        : read(`${url}/jobs${query({ state })}`, `dmq job list ${shell(name)} --state ${state}`),
    view() {
      const { data, error } = queue;
      if (!data) return withoutData(name, error);
      const shown = showsSchedules ? schedules : list;
      const outdated = error ?? (isRefused(shown.error) ? null : shown.error);
      const [headline, evidence] = sentences(
        isBehind(data)
          ? data.explanation.text
          : `${name} ${data.paused ? 'is paused' : data.ready ? `has ${count(data.ready, 'waiting job')}` : 'has no waiting jobs'}`,
      );
      const newSchedule = () =>
        openForm(
          createSchedule(
            name,
            (schedules.data ?? []).map(it => it.name),
          ),
        );
      return html`<section class="answer">
          <div class="acts">
            ${
              data.deliverTo
                ? nothing
                : html`<button @click=${() => openForm(addJob(name))}>Add a job…</button
                    ><button @click=${newSchedule}>Create a schedule…</button>`
            }
            ${data.dead ? html`<button @click=${() => openForm(redrive(name))}>Run dead jobs again…</button>` : nothing}
            <button @click=${() => openForm(pause(name, !data.paused))}>${data.paused ? 'Continue…' : 'Pause…'}</button>
          </div>
          ${heading(headline)}
          <p>
            ${evidence} ${exact(data.lastMinute.done)} done and ${exact(data.lastMinute.failed)} failed in the last
            minute. ${count(data.waitingWorkers, 'worker')} without a job.
            ${data.deliverTo ? `Delivers records to ${data.deliverTo}.` : ''}
          </p>
          ${data.pauseReason ? warning('The delivery', data.pauseReason) : nothing}
          ${
            isBehind(data)
              ? (data.explanation.next ?? []).map(
                  (/** @type {string} */ command) => html`<pre class="command">${command}</pre>`,
                )
              : nothing
          }
          ${(schedules.data ?? [])
            .filter(it => it.pauseReason)
            .slice(0, ROWS)
            .map(it => warning(`Schedule ${it.name}`, it.pauseReason))}
          ${outdated ? html`<p class="t-warn" role="alert">Not up to date: ${outdated.message}</p>` : nothing}
        </section>
        <nav class="tabs" aria-label="Parts of the queue">
          ${Object.entries(STATES).map(
            ([it, label]) =>
              html`<a
                href=${path`/jobs/${name}` + query({ state: it })}
                aria-current=${it === state && !showsSchedules ? 'page' : nothing}
                >${label}<small>${exact(data[it])}</small></a
              >`,
          )}
          <a href=${path`/jobs/${name}?tab=schedules`} aria-current=${showsSchedules ? 'page' : nothing}
            >Schedules<small>${exact(schedules.data?.length)}</small></a
          >
        </nav>
        ${
          isRefused(shown.error)
            ? failure(shown.error)
            : showsSchedules && schedules.data
              ? scheduleTable(name, schedules.data)
              : list.data?.jobs.length
                ? html`<table class="events">
                      <thead>
                        <tr>
                          <th>Job</th>
                          <th>${state === 'dead' ? 'Last error' : 'Body'}</th>
                          <th class="num wide">Attempt</th>
                          <th class="wide">Time</th>
                          <th><span class="hidden">Actions</span></th>
                        </tr>
                      </thead>
                      <tbody>
                        ${repeat(list.data.jobs, (/** @type {any} */ job) => job.id, row)}
                      </tbody>
                    </table>
                    ${list.data.hasMore ? html`<p class="faint">The first ${ROWS} jobs.</p>` : nothing}`
                : html`<p class="dim">${list.data ? 'There are no jobs in this state.' : 'Loading…'}</p>`
        }`;
    },
  };
}
