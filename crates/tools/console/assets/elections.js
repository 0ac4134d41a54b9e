// @ts-check
/** Each failover in milliseconds: one lane for each metadata node. */
import { html, nothing } from './view.js';
import { call } from './api.js';
import { app, resource } from './state.js';
import { exact, exactTime, moment, short, utc } from './format.js';
import { ceiling } from './charts.js';

/**
 * @typedef {{id: number, timeUs: number, nodeId: number, term: number, kind: string, peer?: number, reason?: string}}
 * RaftEvent
 */
/**
 * @typedef {{term: number, leader: number, former?: number, reason?: string, from: number, to: number, hasGap:
 * boolean, events: RaftEvent[]}} Election
 */

/** An election without a known cause begins at most this long before its end. */
const LENGTH_MAX_US = 5e6;

/**
 * The elections with a result, highest term first. An election begins when a node notices that the leader
 * is gone, and ends when the new leader has committed its first entry.
 * @param {RaftEvent[]} events In the order of their times. @returns {Election[]}
 */
export function elections(events) {
  /** @type {Election[]} */ const found = [];
  let end = 0;
  events.forEach((event, i) => {
    if (event.kind !== 'TERM_COMMITTED') return;
    const before = events
      .slice(end, i + 1)
      .filter(other => other.timeUs >= event.timeUs - LENGTH_MAX_US && other.term <= event.term);
    const lost = before.find(other => other.kind === 'LEADER_LOST');
    const shown = lost ? before.slice(before.indexOf(lost)) : before;
    found.push({
      term: event.term,
      leader: event.nodeId,
      former: lost?.peer,
      reason: before.find(other => other.reason)?.reason,
      from: shown[0].timeUs,
      to: event.timeUs,
      hasGap: Boolean(lost),
      events: shown,
    });
    end = i + 1;
  });
  return found.sort((a, b) => b.term - a.term);
}

/** @param {RaftEvent} event */
export function describe({ kind, peer, term }) {
  switch (kind) {
    case 'LEADER_LOST':
      return `lost the controller, node ${peer}`;
    case 'PRE_VOTE_REQUESTED':
      return `requested a pre-vote from node ${peer}`;
    case 'PRE_VOTE_GRANTED':
      return `granted its pre-vote to node ${peer}`;
    case 'PRE_VOTE_REJECTED':
      return `refused its pre-vote to node ${peer}`;
    case 'VOTE_REQUESTED':
      return `requested the vote of node ${peer} in term ${term}`;
    case 'VOTE_GRANTED':
      return `voted for node ${peer}; the vote is on disk`;
    case 'VOTE_REJECTED':
      return `did not vote for node ${peer}`;
    case 'ELECTED':
      return `was elected in term ${term}`;
    case 'TERM_COMMITTED':
      return 'committed its first entry and accepts changes';
    case 'LEADER_FOLLOWED':
      return `follows node ${peer}`;
    default:
      return kind;
  }
}

export const milliseconds = (/** @type {number} */ us) => `${short(us / 1000)} ms`;

/** The share of the width before the first event and after the last one, in percent. */
const MARGIN = 8;
/** The width of a label, in percent. */
const LABEL_WIDTH = 12;
/** The events with a label. @type {Record<string, string>} */
const LABELS = {
  LEADER_LOST: 'controller lost',
  VOTE_REQUESTED: 'requests votes',
  VOTE_GRANTED: 'vote on disk',
  ELECTED: 'elected',
  TERM_COMMITTED: 'accepts changes',
};

/**
 * The nodes of a drawing from top to bottom: the former controller, the new one, then all others.
 * @param {Election} election
 */
export const lanes = ({ former, leader, events }) =>
  [...new Set([former, leader, ...events.map(event => event.nodeId).sort((a, b) => a - b)])].filter(
    node => node !== undefined,
  );

/**
 * The messages between nodes: each request with its answer, and the votes before the election.
 * @param {RaftEvent[]} events @returns {[RaftEvent, RaftEvent][]}
 */
export function messages(events) {
  const isFrom = (/** @type {RaftEvent} */ one, /** @type {RaftEvent} */ other) =>
    one.peer === other.nodeId && other.timeUs >= one.timeUs;
  /** @type {[RaftEvent, RaftEvent][]} */ const found = [];
  for (const event of events) {
    const request = /^(.*VOTE)_REQUESTED$/.exec(event.kind)?.[1];
    const end = request
      ? events.find(
          other =>
            isFrom(event, other) &&
            other.peer === event.nodeId &&
            [`${request}_GRANTED`, `${request}_REJECTED`].includes(other.kind),
        )
      : event.kind === 'VOTE_GRANTED'
        ? events.find(other => isFrom(event, other) && other.kind === 'ELECTED')
        : undefined;
    if (end) found.push([event, end]);
  }
  return found;
}

/** One lane for each node, with the messages between them. @param {Election} election */
function drawing(election) {
  const { from, to, events, hasGap, former, leader } = election;
  const nodes = lanes(election);
  const length = Math.max(1, to - from);
  const step = 1000 * ceiling(length / 4000);
  const x = (/** @type {number} */ us) => MARGIN + ((100 - 2 * MARGIN) * (us - from)) / length;
  const y = (/** @type {number} */ node) => (100 * (nodes.indexOf(node) + 0.5)) / nodes.length;
  const elected = events.find(event => event.kind === 'ELECTED') ?? events[events.length - 1];
  const isGone = (/** @type {number} */ node) => node === former && !events.some(event => event.nodeId === node);
  const paths =
    nodes.map(node => (isGone(node) ? '' : `M0 ${y(node)}H100`)).join('') +
    messages(events)
      .map(([start, end]) => `M${x(start.timeUs)} ${y(start.nodeId)}L${x(end.timeUs)} ${y(end.nodeId)}`)
      .join('');
  const gone = nodes.find(isGone);
  /** The end of the last label in each lane. @type {Record<string, number>} */ const ends = {};
  const label = (/** @type {RaftEvent} */ event) => {
    const left = x(event.timeUs);
    const isResult = event.kind === 'ELECTED' || event.kind === 'TERM_COMMITTED';
    const lane = `${event.nodeId} ${isResult}`;
    if (!LABELS[event.kind] || left < (ends[lane] ?? 0)) return nothing;
    ends[lane] = left + LABEL_WIDTH;
    const isLast = left > 100 - LABEL_WIDTH;
    return html`<span
      class=${`${isResult ? 'result' : ''} ${isLast ? 'last' : ''}`}
      style=${`left:${left}%;top:${y(event.nodeId)}%`}
      >${LABELS[event.kind]}</span
    >`;
  };
  const ticks = Array.from({ length: Math.floor(length / step) + 1 }, (_, i) => i * step);
  return html`<div class="election" aria-hidden="true">
    ${
      hasGap
        ? html`<div class="who">Metadata</div>
            <div class="band">
              <i style=${`left:${MARGIN}%;right:${MARGIN}%`}>no changes for ${milliseconds(length)}</i>
            </div>`
        : nothing
    }
    <div class="who names">${nodes.map(node => html`<span>Node ${node}</span>`)}</div>
    <div class="events" style=${`height:${3.75 * nodes.length}rem`}>
      <svg viewBox="0 0 100 100" preserveAspectRatio="none">
        <path class="s-grid" d=${ticks.map(us => `M${x(from + us)} 0V100`).join('')} />
        <path class="s-ink" d=${paths} />
        <path
          class="s-lead"
          d=${`M${x(elected.timeUs)} ${y(leader)}H100${gone === undefined ? '' : `M0 ${y(gone)}H${MARGIN}`}`}
        />
        <path class="s-gone" d=${gone === undefined ? '' : `M${MARGIN} ${y(gone)}H100`} />
      </svg>
      ${
        gone === undefined
          ? nothing
          : html`<i class="failed" style=${`left:${MARGIN}%;top:${y(gone)}%`}></i
              ><span style=${`left:${MARGIN}%;top:${y(gone)}%`}>failed</span>`
      }
      ${events.map(
        event =>
          html`<i
            class=${event.kind.toLowerCase()}
            style=${`left:${x(event.timeUs)}%;top:${y(event.nodeId)}%`}
            title=${`${milliseconds(event.timeUs - from)}: node ${event.nodeId} ${describe(event)}`}
          ></i>`,
      )}${events.map(label)}
    </div>
    <div></div>
    <div class="ticks">
      ${ticks.map(us => html`<span style=${`left:${x(from + us)}%`}>${us ? exact(us / 1000) : '0 ms'}</span>`)}
    </div>
  </div>`;
}

/** The parts of the quorum page about elections. `selected` is a term. */
export function electionList(selected = 0) {
  const events = resource(async () => elections(await call('/api/v1/raft/events')));
  const all = () => events.data ?? [];
  const newest = () => all().at(0);
  const shown = () => all().find(election => election.term === selected) ?? newest();
  return {
    newest,
    async refresh() {
      // Other events do not change the result. The last event of an election can follow its new term.
      if (newest()?.term !== app.overview?.term) await events.refresh();
    },
    drawing() {
      if (events.error && !events.data) return html`<p class="t-warn">${events.error.message}</p>`;
      const election = shown();
      if (!election) return html`<p class="dim">No election since the metadata nodes started.</p>`;
      return html`<section>
        <div class="head">
          <h2>Election of node ${election.leader} in term ${election.term}</h2>
          <span class="right note wide">0 ms = ${exactTime(election.from / 1000)}</span>
        </div>
        ${election.reason ? html`<p class="dim">Reason: ${election.reason}.</p>` : nothing}${drawing(election)}
        <details>
          <summary>All events</summary>
          <table>
            <thead>
              <tr>
                <th class="num">Time</th>
                <th>Node</th>
                <th>Event</th>
              </tr>
            </thead>
            <tbody>
              ${election.events.map(
                event =>
                  html`<tr title=${utc(event.timeUs / 1000)}>
                    <td class="num">${milliseconds(event.timeUs - election.from)}</td>
                    <td>${event.nodeId}</td>
                    <td class="cut">${describe(event)}</td>
                  </tr>`,
              )}
            </tbody>
          </table>
        </details>
      </section>`;
    },
    table: () =>
      all().length
        ? html`<section>
            <h2>Elections</h2>
            <table>
              <thead>
                <tr>
                  <th>Time</th>
                  <th class="num">Term</th>
                  <th>Controller</th>
                  <th class="num">Failover</th>
                </tr>
              </thead>
              <tbody>
                ${all().map(
                  election =>
                    html`<tr class=${election === shown() ? 'sel' : ''}>
                      <td>
                        <button
                          data-row
                          class="plain"
                          @click=${() => {
                            selected = election.term;
                            app.update();
                          }}
                        >
                          ${moment(election.to / 1000)}
                        </button>
                      </td>
                      <td class="num">${election.term}</td>
                      <td class="cut">
                        node ${election.leader}
                        <span class="faint"
                          >${!election.former ? '' : election.reason ? `after ${election.former} failed` : `from ${election.former}`}</span
                        >
                      </td>
                      <td class="num">${election.hasGap ? milliseconds(election.to - election.from) : '–'}</td>
                    </tr>`,
                )}
              </tbody>
            </table>
          </section>`
        : nothing,
  };
}
