// @ts-check
/** The metadata nodes and the ends of their logs. */
import { html, nothing, repeat } from './view.js';
import { app, openForm, read, resource } from './state.js';
import { exact, shell } from './format.js';
import { heading, mark } from './charts.js';
import { transferLeadership } from './actions.js';
import { electionList, milliseconds } from './elections.js';
import { awaitsVerdict, readHistory } from './events.js';
import { problemList, stopCell } from './problems.js';
import { eventTable } from './timeline.js';

/** A failover is in the headline for this time. */
const NEW_MS = 15 * 60 * 1000;
/** The number of log entries in the drawing. */
const ENTRIES = 16;
const CHANGES_MAX = 5;

/**
 * The last entries of a log: `stored`, `committed`, or `missing` if another node has more.
 * @param {{lastLogIndex: number, commitIndex: number}} node
 * @param {number} head The last entry of all logs.
 * @returns {string[]}
 */
export const entries = ({ lastLogIndex, commitIndex }, head) =>
  Array.from({ length: Math.min(ENTRIES, head) }, (_, i) => head - Math.min(ENTRIES, head) + 1 + i).map(index =>
    index > lastLogIndex ? 'missing' : index > commitIndex ? 'stored' : 'committed',
  );

/** @param {any} node @param {number} head */
function row(node, head) {
  const name = html`<td><b>${node.nodeId ?? '?'}</b></td>`;
  if (node.state == null)
    return html`<tr>
      ${name}
      <td><span class="say">${mark('bad')}no response</span></td>
      <td class="cut dim" colspan="4">${node.error}</td>
    </tr>`;
  const log = entries(node, head);
  const behind = head - node.lastLogIndex;
  return html`<tr>
    ${name}
    <td>
      <span class="say"
        >${mark(node.error ? 'bad' : 'ok')}${node.state === 'LEADER' ? 'controller' : node.state.toLowerCase()}</span
      >
    </td>
    <td class="num wide">${node.term}</td>
    <td class="draw">
      <span class="entries" role="img" aria-label=${behind ? `${behind} entries behind` : 'has all entries'}
        >${log.map(state => html`<i class=${state}></i>`)}</span
      >
    </td>
    <td class="num wide">${exact(node.lastLogIndex)}</td>
    ${stopCell(`metadata node ${node.nodeId}`)}
  </tr>`;
}

/** @param {URLSearchParams} search `term`: the election to show @returns {import('./state.js').Page} */
export function quorumPage(search) {
  const list = electionList(Number(search.get('term')));
  const history = resource(async () => ({
    version: app.overview?.version,
    ...(await readHistory({ limit: CHANGES_MAX })),
  }));
  return {
    title: 'Quorum',
    section: '/quorum',
    interval: 1000,
    async refresh() {
      // Without a controller, the request for the history waits for one.
      if (
        app.overview &&
        (history.data?.version !== app.overview.version || awaitsVerdict(history.data?.events)) &&
        app.overview.nodes.some((/** @type {any} */ it) => it.state === 'LEADER')
      )
        history.refresh();
      await list.refresh();
    },
    command: () => read('/api/v1/raft/status', 'dmq raft status'),
    view() {
      const { overview } = app;
      if (!overview) return html`<section class="answer"><h1>Loading…</h1></section>`;
      const { nodes, quorumSummary: summary } = overview;
      if (!summary)
        return html`<section class="answer">
          <h1>You may not see the quorum.</h1>
          <p>An administrator can allow it: <code>dmq allow ${shell(app.session?.user ?? 'USER')} monitor</code></p>
        </section>`;
      const leader = nodes.find((/** @type {any} */ it) => it.state === 'LEADER');
      const head = Math.max(0, ...nodes.map((/** @type {any} */ it) => it.lastLogIndex ?? 0));
      const others = nodes
        .filter((/** @type {any} */ it) => it.state === 'FOLLOWER' && it.hasVote)
        .map((/** @type {any} */ it) => String(it.nodeId));
      const election = list.newest();
      const isNew =
        leader && election?.hasGap && election.term === leader.term && overview.time - election.to / 1000 < NEW_MS;
      const headline = () => {
        if (!isNew) return summary.text;
        const time = milliseconds(election.to - election.from);
        // After a transfer, there is no reason.
        return election.reason
          ? `Node ${leader.nodeId} took over in ${time} after node ${election.former} failed.`
          : `Node ${leader.nodeId} took over from node ${election.former} in ${time}.`;
      };
      return html`<section class="answer">
          <div class="acts">
            ${
              leader && others.length
                ? html`<button @click=${() => openForm(transferLeadership(others))}>Transfer leadership…</button>`
                : nothing
            }
          </div>
          ${heading(headline())}
          <p>${isNew ? `It is the controller in term ${leader.term}. ` : ''}${summary.detail}</p>
          ${problemList(overview.problems.filter((/** @type {any} */ it) => /CONTROLLER|METADATA_NODE/.test(it.kind)))}
        </section>
        ${list.drawing()}
        <div class="cols start">
          <div class="stack">
            <section>
              <div class="head">
                <h2>Ends of the logs</h2>
                <span class="right note legend entries"
                  ><i class="committed"></i>committed <i class="stored"></i>stored <i class="missing"></i>missing</span
                >
              </div>
              <table>
                <thead>
                  <tr>
                    <th>Node</th>
                    <th>State</th>
                    <th class="num wide">Term</th>
                    <th>Log</th>
                    <th class="num wide">Last entry</th>
                    <th class="num">Can stop</th>
                  </tr>
                </thead>
                <tbody>
                  ${repeat(
                    nodes,
                    (/** @type {any} */ it) => it.nodeId ?? it.url,
                    node => row(node, head),
                  )}
                </tbody>
              </table>
            </section>
            ${
              history.data?.events.length
                ? html`<section>
                    <h2>Latest changes</h2>
                    ${eventTable(history.data.events)}
                  </section>`
                : nothing
            }
          </div>
          ${list.table()}
        </div>`;
    },
  };
}
