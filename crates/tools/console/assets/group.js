// @ts-check
/** One consumer group: why it is behind, and its position in each partition. */
import { html, nothing, repeat } from './view.js';
import { call, path, query } from './api.js';
import { app, atMostEvery, openForm, read, resource } from './state.js';
import { capital, count, duration, exact, logText, moment, names, ranges, shell, utc } from './format.js';
import { heading, mark, timeline } from './charts.js';
import { deleteGroup, resetOffsets } from './actions.js';
import { rebalanceEvent } from './events.js';
import { BEHIND_MS, CURRENT_MS } from './groups.js';
import { transactionPath } from './problems.js';
import { choose, trend, TREND_STEP_MS } from './throughput.js';

/** The drawing shows at least this time before now. */
const SCALE_MS_MIN = 60000;
const PARTITIONS_MAX = 200;
const EVENTS_MAX = 20;

/** The name of a member without the random end of its id. @param {any} member */
const nameOf = member => member.instanceId ?? (member.streams ? threadOf(member) : member.clientId);

/** The start of the random id of a Kafka Streams process. @param {any} member */
const processOf = member => member.streams.processId.slice(0, 8);

/** The client ids of Kafka Streams contain the process id, and differ only at their end. @param {any} member */
const threadOf = member =>
  member.clientId.replace(
    /^.*StreamThread-(\d+)-consumer$/,
    (/** @type {string} */ _, /** @type {string} */ thread) => `${processOf(member)}/${thread}`,
  );

/** Partitions with the same member are next to each other. @param {any} group */
export function lanes({ offsets, members, groupType }) {
  const byId = new Map(members.map((/** @type {any} */ member) => [member.memberId, nameOf(member)]));
  const sorted = [...offsets].sort(
    (a, b) =>
      Number(!a.memberId) - Number(!b.memberId) ||
      (a.memberId ?? '').localeCompare(b.memberId ?? '') ||
      a.topic.localeCompare(b.topic) ||
      a.partition - b.partition,
  );
  return sorted.map((offset, i) => ({
    ...offset,
    member: byId.get(offset.memberId) ?? (groupType === 'share' ? 'shared' : 'not assigned'),
    isFirst: !i || offset.memberId !== sorted[i - 1].memberId,
  }));
}

/** A round time that is at least as long as the largest lag. @param {any[]} offsets */
export const scale = offsets => {
  const largest = Math.max(SCALE_MS_MIN, ...offsets.map(it => it.lagMs ?? 0));
  return [1, 2, 5, 15, 30, 60, 360, 1440, 10080].map(minutes => minutes * 60000).find(ms => ms >= largest) ?? largest;
};

/** A forecast needs the lag of this time. */
const FORECAST_MS_MIN = 60000;
const FORECAST_MS_MAX = 300000;

/**
 * Predicts the end of the lag from its change in the last minutes. `null` if the group keeps up, or if too little is
 * known.
 * @param {{from: number, step: number, values: (number | null)[]}} history
 */
export function forecast({ from, step, values }) {
  const known = values.flatMap((lag, i) => (lag == null ? [] : [{ lag, time: from + i * step }]));
  const last = known.at(-1);
  const first = known.find(it => last && it.time >= last.time - FORECAST_MS_MAX);
  if (!last || !first || last.lag <= BEHIND_MS || last.time - first.time < FORECAST_MS_MIN) return null;
  // A lag cannot grow faster than time passes, but its first value can be older than its slot.
  const speed = Math.max(-1, (first.lag - last.lag) / (last.time - first.time));
  if (speed > 0.01)
    return `At the speed of the last minutes, it catches up at ${moment(last.time + last.lag / speed)}.`;
  return speed < -0.01
    ? `The lag grows by ${duration(-speed * 60000)} per minute.`
    : 'The lag does not change: it reads as fast as producers write.';
}

/** A log line about the group in words. @param {any} line */
const eventText = line => capital(rebalanceEvent(line)[0]?.note ?? logText(line));

/** @param {any[]} all @param {number} length */
function lane(all, length, hasOneTopic = false) {
  return repeat(
    all,
    it => `${it.topic} ${it.partition}`,
    it => {
      const isBehind = it.lagMs > BEHIND_MS;
      const read = it.lagMs == null ? null : 100 - (100 * it.lagMs) / length;
      return html`<tr class=${`lane ${isBehind ? 'stuck' : ''} ${it.isFirst ? 'first' : ''}`}>
        <td class="cut who">${it.isFirst ? it.member : html`<span class="hidden">${it.member}</span>`}</td>
        <td class="cut dim">${hasOneTopic ? '' : `${it.topic}:`}${it.partition}</td>
        <td class="draw">
          <div class="tape" aria-hidden="true">
            ${
              read == null
                ? html`<i class="unknown"></i>`
                : html`<i class="read" style=${`width:${read}%`}></i><i class="todo" style=${`left:${read}%`}></i
                    ><i class="at" style=${`left:${read}%`}></i>`
            }
          </div>
        </td>
        <td class="num s">${it.lagMs == null ? 'unknown' : duration(it.lagMs)}</td>
        <td class="num n">${exact(it.lag)}</td>
        <td class="num dim wide" title=${it.committedAt ? `committed ${utc(it.committedAt)}` : 'no committed offset'}>
          ${exact(it.offset)}
        </td>
      </tr>`;
    },
  );
}

/** The first part of the explanation, and its evidence. @param {any} group @returns {[string, string]} */
function answer(group) {
  // Older brokers do not explain groups.
  const text = group.explanation?.text ?? `${group.groupId} has not read ${count(group.lag, 'record')}`;
  const end = text.indexOf('; ', group.groupId.length);
  const readers =
    group.workers?.count && !group.members.length
      ? count(group.workers.count, 'REST worker')
      : count(group.members.length, 'member');
  const total = `The group has ${readers} and reads ${count(group.offsets.length, 'partition')}.`;
  return end < 0 ? [`${text}.`, total] : [`${text.slice(0, end)}.`, `${capital(text.slice(end + 2))}. ${total}`];
}

/** Brokers put a slash before the address, like Kafka. @param {any} member */
const hostOf = member => member.clientHost.replace(/^\//, '');

/**
 * The connections of a member, unless another member has the same client id and host.
 * @param {any} group
 * @param {any} member
 * @param {any[]} clients
 */
function connectionOf(group, member, clients) {
  const twins = group.members.filter(
    (/** @type {any} */ it) => it.clientId === member.clientId && it.clientHost === member.clientHost,
  );
  return twins.length === 1
    ? clients.find(({ client }) => client.clientId === member.clientId && client.host === hostOf(member))
    : undefined;
}

/**
 * Facts about the group, each with its state. Only the broker names a cause.
 * @param {any} group
 * @returns {['ok' | 'warn', string, unknown][]}
 */
function checks(group) {
  const { record, transactionalId, notes = [] } = group.explanation ?? {};
  const some = (/** @type {any[]} */ all) => `${names(all.map(it => `${it.topic}:${it.partition}`))}.`;
  const free = group.offsets.filter((/** @type {any} */ it) => !it.memberId);
  const unknown = group.offsets.filter((/** @type {any} */ it) => it.logEndOffset == null);
  /** @type {['ok' | 'warn', string, unknown][]} */ const facts = [];
  if (record) {
    const { topic, partition, offset } = record;
    const link = path`/topics/${topic}` + query({ partition, offset });
    facts.push([
      'warn',
      `The group does not pass offset ${exact(offset)} of ${topic}:${partition}`,
      html`<a class="link" href=${link}>View the record</a>`,
    ]);
  }
  if (transactionalId)
    facts.push([
      'warn',
      `The transaction ${transactionalId} is open`,
      html`<a class="link" href=${transactionPath(transactionalId)}>View the transaction</a>`,
    ]);
  // REST workers do not join their group.
  if (group.workers?.count && !group.members.length)
    facts.push([
      'ok',
      'Workers poll it over REST',
      `They have finished ${count(group.workers.finished, 'record')} in the last ${duration(group.workers.periodMs)}.`,
    ]);
  else
    facts.push([
      group.state === 'Stable' ? 'ok' : 'warn',
      capital(group.stateText),
      `${group.groupType === 'streams' ? 'Streams group, generation' : 'Generation'} ${group.generation}, ` +
        `protocol ${group.protocol || 'none'}.`,
    ]);
  for (const { code, detail } of group.statuses ?? [])
    facts.push(['warn', capital(code.toLowerCase().replaceAll('_', ' ')), detail]);
  if (group.members.length && free.length && group.groupType !== 'share')
    facts.push(['warn', `No member reads ${count(free.length, 'partition')}`, some(free)]);
  if (unknown.length)
    facts.push(['warn', `The end of ${count(unknown.length, 'partition')} is unknown`, some(unknown)]);
  else if (group.offsets.length) facts.push(['ok', 'All its partitions are available', 'Their leaders respond.']);
  for (const note of notes) facts.push(['ok', note, '']);
  return facts;
}

/** @param {any} group @param {string | null} outlook */
function nextSteps({ groupId, explanation }, outlook) {
  const { next = [], record } = explanation ?? {};
  const commands = next.filter((/** @type {string} */ it) => it !== `dmq group describe ${shell(groupId)}`);
  if (!record && !outlook && !commands.length) return nothing;
  const skip =
    record &&
    resetOffsets(groupId, {
      to: 'offset',
      value: String(record.offset + 1),
      topic: record.topic,
      partition: String(record.partition),
    });
  return html`<h2>What happens next</h2>
    <p>${outlook}</p>
    ${commands.map((/** @type {string} */ command) => html`<pre class="command">${command}</pre>`)}
    ${
      skip
        ? html`<p class="buttons">
            <button @click=${() => openForm(skip)}>Skip this record…</button
            ><span class="faint note">The group then never reads it. Stop all members first.</span>
          </p>`
        : nothing
    }`;
}

/** @param {any} group @param {any[]} clients */
const memberTable = (group, clients) =>
  html`<section>
    <table>
      <thead>
        <tr>
          <th>Members</th>
          <th>Host</th>
          <th class="wide">Software</th>
          <th>Partitions</th>
        </tr>
      </thead>
      <tbody>
        ${group.members.slice(0, PARTITIONS_MAX).map(
          (/** @type {any} */ member) =>
            html`<tr title=${member.memberId}>
              <td class="cut">${nameOf(member)}</td>
              <td class="dim">${hostOf(member)}</td>
              <td class="cut dim wide">${connectionOf(group, member, clients)?.client.software ?? '–'}</td>
              <td class="cut dim">
                ${member.assignment.map((/** @type {any} */ it) => `${it.topic}: ${ranges(it.partitions)}`).join('; ')}
              </td>
            </tr>`,
        )}
      </tbody>
    </table>
  </section>`;

/** Names tasks as Kafka Streams does, with ranges of partitions. @param {any[]} tasks */
const taskNames = tasks =>
  tasks
    .flatMap(it =>
      ranges(it.partitions)
        .split(', ')
        .map(range => `${it.subtopology}_${range}`),
    )
    .join(', ') || '–';

/** The members of a streams group. Those of one process are next to each other. @param {any} group */
function taskTable(group) {
  const members = [...group.members].sort(
    (a, b) => a.streams.processId.localeCompare(b.streams.processId) || a.clientId.localeCompare(b.clientId),
  );
  return html`<section>
    <table>
      <thead>
        <tr>
          <th>Members</th>
          <th class="wide">Process</th>
          <th class="wide">Host</th>
          <th>Active tasks</th>
          <th>Standby tasks</th>
        </tr>
      </thead>
      <tbody>
        ${members.slice(0, PARTITIONS_MAX).map(
          member =>
            html`<tr title=${member.memberId}>
              <td class="cut">${nameOf(member)}</td>
              <td class="dim wide" title=${member.streams.processId}>${processOf(member)}</td>
              <td class="dim wide">${hostOf(member)}</td>
              <td class="cut dim">${taskNames(member.streams.activeTasks)}</td>
              <td class="cut dim">${taskNames(member.streams.standbyTasks)}</td>
            </tr>`,
        )}
      </tbody>
    </table>
  </section>`;
}

/** @param {any} group */
function lagTable(group) {
  const rows = lanes(group);
  const length = scale(group.offsets);
  const topics = [...new Set(rows.map(it => it.topic))];
  return html`<section>
    <div class="head">
      <h2>Lag by partition</h2>
      <span class="right note">${names(topics)}</span>
    </div>
    <table class="lanes">
      <thead>
        <tr>
          <th>Member</th>
          <th><span class="hidden">Partition</span></th>
          <th class="draw"><span>${duration(length)} ago</span><span>now</span></th>
          <th class="num">Lag</th>
          <th class="num">Records</th>
          <th class="num wide">Offset</th>
        </tr>
      </thead>
      <tbody>
        ${lane(rows.slice(0, PARTITIONS_MAX), length, topics.length === 1)}
      </tbody>
    </table>
    ${rows.length > PARTITIONS_MAX ? html`<p class="faint">and ${exact(rows.length - PARTITIONS_MAX)} more partitions</p>` : nothing}
  </section>`;
}

/** @param {string} name @returns {import('./state.js').Page} */
export function groupPage(name) {
  const url = path`/api/v1/groups/${name}`;
  const found = resource(async () => ({ ...(await call(url)), measuredAt: app.overview?.time ?? Date.now() }));
  const history = resource(() => trend('group', name));
  const connections = resource(() => call('/api/v1/connections'));
  const events = resource(() => call(`/api/v1/logs${query({ level: 'INFO', text: `group=${JSON.stringify(name)}` })}`));
  const refreshConnections = atMostEvery(TREND_STEP_MS, connections.refresh);
  let generation = -1;
  const refresh = async () => {
    refreshConnections();
    await Promise.all([found.refresh(), history.refresh()]);
    // Reading the logs costs more than reading the group.
    if (!found.data || found.data.generation === generation) return;
    generation = found.data.generation;
    await events.refresh();
  };
  const eventList = () =>
    html`<section>
      <h2>Events</h2>
      <table>
        <tbody>
          ${events.data.lines.slice(0, EVENTS_MAX).map(
            (/** @type {any} */ line) =>
              html`<tr>
                <td class="when" title=${utc(line.time)}>${moment(line.time)}</td>
                <td class="cut">${eventText(line)}</td>
              </tr>`,
          )}
        </tbody>
      </table>
    </section>`;
  // A line needs two values.
  const lag = () =>
    history.data && history.data.values.length > 1
      ? html`<section class="low">
          <div class="head"><h2>Lag over time</h2></div>
          ${timeline({
            ...history.data,
            first: history.data.values,
            label: 'Lag',
            format: duration,
            markers: [],
            choose,
          })}
        </section>`
      : nothing;
  return {
    title: name,
    section: '/groups',
    parent: '/groups',
    interval: 1000,
    refresh,
    command: () => read(url, `dmq group describe ${shell(name)}`),
    view() {
      const { data: group, error } = found;
      if (!group)
        return html`<section class="answer">
          <h1>${name}</h1>
          <p role="status">${error?.message ?? 'Loading…'}</p>
        </section>`;
      const clients = connections.data?.clients ?? [];
      const age = (app.overview?.time ?? 0) - group.measuredAt;
      const [headline, evidence] = answer(group);
      return html`<section class="answer">
          <div class="acts">
            <button @click=${() => openForm(resetOffsets(name))}>Reset offsets…</button
            ><button @click=${() => openForm(deleteGroup(name))}>Delete…</button>
          </div>
          ${heading(headline)}
          <p>${evidence}</p>
          ${
            error || age > CURRENT_MS
              ? html`<p class="t-warn" role="status">
                  Not up to date: these values are ${duration(Math.max(0, age))} old.
                  ${capital(error?.message ?? 'the coordinator has not responded since')}.
                </p>`
              : nothing
          }
        </section>
        <div class="cols two">
          <div class="stack">
            <section>
              <h2>${group.explanation?.healthy === false ? 'Why' : 'State'}</h2>
              <ul class="why">
                ${checks(group).map(
                  ([state, text, note]) =>
                    html`<li>
                      ${mark(state)}
                      <div>${text}<small>${note}</small></div>
                    </li>`,
                )}
              </ul>
              ${nextSteps(group, history.data && forecast(history.data))}
            </section>
            ${group.members[0]?.streams ? taskTable(group) : group.members.length ? memberTable(group, clients) : nothing}
          </div>
          <div class="stack">${lagTable(group)}${lag()}</div>
        </div>
        ${events.data?.lines.length ? eventList() : nothing}`;
    },
  };
}
