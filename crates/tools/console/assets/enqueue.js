// @ts-check
/** The forms that create queues, jobs and schedules. */
import { html, nothing } from './view.js';
import { ApiError, call, path, query } from './api.js';
import { app, change } from './state.js';
import { moment, shell } from './format.js';
import { asJson } from './actions.js';

/** @typedef {import('./state.js').Action} Action */
/** @typedef {Record<string, string>} Values */

/** The units of `dmq`, largest first. @type {Record<string, number>} */
const UNIT_MS = { d: 86400000, h: 3600000, m: 60000, s: 1000, ms: 1 };
const PRIORITY = {
  name: 'priority',
  label: 'Priority',
  options: [...'0123456789'],
  hint: 'Higher priorities run first',
};
/** @type {import('./state.js').Field} */
const BODY = { name: 'body', label: 'Body', type: 'area', rows: 4, hint: 'JSON or text' };
const BY_INTERVAL = 'At an interval';

/** Reads a time such as `15m`. A number means seconds. Other text is `NaN`. @param {string} text */
function intervalMs(text) {
  const [, number, unit = 's'] = /^(\d+)(ms|s|m|h|d)?$/.exec(text.trim()) ?? [];
  return Number(number) * UNIT_MS[unit];
}

/** Unlike `duration`, this does not round: `90s`. @param {number} ms */
export function intervalText(ms) {
  const unit = Object.keys(UNIT_MS).find(it => ms % UNIT_MS[it] === 0) ?? 'ms';
  return `${ms / UNIT_MS[unit]}${unit}`;
}

/** @param {string} name @param {string} text */
function checkInterval(name, text) {
  if (!Number.isSafeInteger(intervalMs(text)))
    throw new Error(`The ${name} “${text}” is not a time. Use a whole number with a unit, such as 30s, 15m, 2h or 1d.`);
}

/**
 * The JSON of a request. The body of the job keeps its exact text, such as `12.50`.
 * @param {string} text
 * @param {object} options
 */
function withBody(text, options) {
  return `{"body":${asJson(text)},${JSON.stringify(options).slice(1)}`;
}

/**
 * Options without a value are omitted.
 * @param {string} name
 * @param {string[]} args
 * @param {Record<string, string | boolean>} options
 */
function jobCommand(name, args, options) {
  const words = Object.entries(options)
    .filter(([, value]) => value)
    .map(([option, value]) =>
      value === true ? `--${option}` : `--${option}${String(value).startsWith('-') ? '=' : ' '}${shell(String(value))}`,
    );
  const quoted = args.map(shell);
  return [
    'dmq job',
    name,
    ...(args.some(it => it.startsWith('-')) ? [...words, '--', ...quoted] : [...quoted, ...words]),
  ].join(' ');
}

/** @param {string} method @param {string} url @param {string} json @param {string} dmq */
const changeWithText = (method, url, json, dmq) => ({
  curl: `${change(method, url, undefined, dmq).curl} -H 'content-type: application/json' -d ${shell(json)}`,
  dmq,
});

/** @returns {Action} */
export const createQueue = () => {
  const url = (/** @type {Values} */ { name }) => path`/api/v1/queues/${name}`;
  const body = (/** @type {Values} */ { attempts }) => ({ maxAttempts: Number(attempts) });
  return {
    title: 'Create a job queue',
    fields: [
      { name: 'name', label: 'Name' },
      { name: 'attempts', label: 'Attempts', type: 'number', value: '10', hint: 'After these, a job is dead' },
    ],
    button: 'Create',
    command: values =>
      change(
        'PUT',
        url(values),
        body(values),
        jobCommand('queue', [values.name], { create: true, 'max-attempts': values.attempts }),
      ),
    async submit(values) {
      // The same request would change the settings of an existing queue.
      const existing = await call(url(values)).catch(error => {
        if (!(error instanceof ApiError) || error.code !== 'UNKNOWN_QUEUE') throw error;
      });
      if (existing) throw new Error(`The queue ${values.name} already exists. Choose another name.`);
      await call(url(values), { method: 'PUT', body: body(values) });
      app.go(path`/jobs/${values.name}`);
      return `Created the queue ${values.name}.`;
    },
  };
};

/** @param {string} [queue] @returns {Action} */
export const addJob = (queue = '') => {
  const url = (/** @type {Values} */ values) => path`/api/v1/queues/${values.queue}/jobs`;
  const json = (/** @type {Values} */ { body, id, priority, delay }) =>
    `{"jobs":[${withBody(body, { id: id || undefined, priority: Number(priority), delayMs: delay ? intervalMs(delay) : undefined })}]}`;
  return {
    title: 'Add a job',
    fields: [
      { name: 'queue', label: 'Queue', value: queue },
      { name: 'id', label: 'ID', optional: true, hint: 'A job with the same ID is added only once' },
      BODY,
      PRIORITY,
      { name: 'delay', label: 'Delay', optional: true, hint: 'Such as 30s or 15m' },
    ],
    button: 'Add',
    command: values =>
      changeWithText(
        'POST',
        url(values),
        json(values),
        jobCommand('add', [values.queue, values.body], {
          id: values.id,
          priority: values.priority !== '0' && values.priority,
          delay: values.delay.trim(),
        }),
      ),
    async submit(values) {
      if (values.delay) checkInterval('delay', values.delay);
      const [{ id, state, runAt, problem }] = await call(url(values), { method: 'POST', json: json(values) }).catch(
        error => {
          throw error.code === 'UNKNOWN_QUEUE'
            ? new Error(`The queue ${values.queue} does not exist. Create it on the page Jobs.`)
            : error;
        },
      );
      if (problem) throw new ApiError(problem.detail, problem.code, problem.status, problem);
      if (['dead', 'done', 'cancelled', 'expired'].includes(state))
        throw new Error(`The job ${id} already exists, and is ${state}. Choose another ID.`);
      app.go(path`/jobs/${values.queue}` + query({ state }));
      return `Added the job ${id}.${state === 'scheduled' ? ` It runs at ${moment(runAt)}.` : ''}`;
    },
  };
};

/** @param {string} queue @param {string[]} existing The names of the queue's schedules. @returns {Action} */
export const createSchedule = (queue, existing) => {
  const url = (/** @type {Values} */ { name }) => path`/api/v1/queues/${queue}/schedules/${name}`;
  const byInterval = (/** @type {Values} */ { kind }) => kind === BY_INTERVAL;
  const byCron = (/** @type {Values} */ values) => !byInterval(values);
  const times = (/** @type {Values} */ values) =>
    byInterval(values)
      ? { everyMs: intervalMs(values.every) }
      : { cron: values.cron, timezone: values.timezone || undefined };
  const json = (/** @type {Values} */ values) =>
    withBody(values.body, { ...times(values), priority: Number(values.priority) });
  return {
    title: `Create a schedule for ${queue}`,
    fields: [
      { name: 'name', label: 'Name' },
      { name: 'kind', label: 'Runs', options: ['By cron expression', BY_INTERVAL] },
      { name: 'cron', label: 'Cron expression', hint: 'Such as 0 9 * * MON-FRI or @daily', when: byCron },
      {
        name: 'timezone',
        label: 'Time zone',
        optional: true,
        hint: 'Such as Europe/Berlin; empty: UTC',
        when: byCron,
        suggestions: [Intl.DateTimeFormat().resolvedOptions().timeZone],
      },
      { name: 'every', label: 'Interval', hint: 'Such as 30s or 15m', when: byInterval },
      BODY,
      PRIORITY,
    ],
    button: 'Create',
    command: values =>
      changeWithText(
        'PUT',
        url(values),
        json(values),
        jobCommand('schedule', [queue, values.name, values.body], {
          ...(byInterval(values) ? { every: values.every.trim() } : { cron: values.cron, timezone: values.timezone }),
          priority: values.priority !== '0' && values.priority,
        }),
      ),
    preview: async ({ name }) =>
      existing.includes(name) ? html`<p class="t-warn" role="status">This replaces the schedule ${name}.</p>` : nothing,
    async submit(values) {
      if (byInterval(values)) checkInterval('interval', values.every);
      const { nextAt } = await call(url(values), { method: 'PUT', json: json(values) });
      app.go(path`/jobs/${queue}` + query({ tab: 'schedules' }));
      return `The schedule ${values.name} adds its next job at ${moment(nextAt)}.`;
    },
  };
};

/** @param {string} queue @param {string} name @returns {Action} */
export const deleteSchedule = (queue, name) => {
  const url = path`/api/v1/queues/${queue}/schedules/${name}`;
  return {
    title: `Delete the schedule ${name}`,
    text: 'The jobs that it has added stay in the queue.',
    fields: [],
    button: 'Delete',
    command: () => change('DELETE', url, undefined, jobCommand('unschedule', [queue, name], {})),
    async submit() {
      await call(url, { method: 'DELETE' });
      return `Deleted the schedule ${name}.`;
    },
  };
};
