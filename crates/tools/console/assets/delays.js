// @ts-check
/** Where a write spends its time, and the replication links between the brokers. */
import { html, nothing } from './view.js';
import { latency, short } from './format.js';
import { ceiling, mark } from './charts.js';

/** Larger clusters show only their slowest brokers, and the slowest followers of each. */
const BROKERS_MAX = 9;
const FOLLOWERS_MAX = 3;
/** Above these values, the controller considers demoting a broker. See `metadata_core::health`. */
const SLOW = { syncMs: 25, timerDelayMs: 20, diskWaitMs: 1000, silenceMs: 1500, roundTripMs: 100, lossRatio: 0.02 };

/** Whether a measurement is above its limit. @param {any} values @param {keyof typeof SLOW} name */
const isSlow = (values, name) => values?.[name] >= SLOW[name];
/** The largest ratio of a measurement to its limit. @param {any} values */
const strain = values => Math.max(...Object.entries(SLOW).map(([name, limit]) => (values?.[name] ?? 0) / limit));
/** @param {number | null | undefined} ms */
const known = (ms, prefix = '') => (ms == null ? 'unknown' : prefix + latency(ms));
/** The link as `from` measures it. @param {any} from @param {any} to */
const linkOf = (from, to) => from.delays?.links[to.brokerId];

/** @param {any[]} brokers */
function slowest(brokers) {
  const worst = (/** @type {any} */ { delays }) =>
    delays ? Math.max(strain(delays), ...Object.values(delays.links).map(strain)) : Infinity;
  const chosen = [...brokers].sort((a, b) => worst(b) - worst(a)).slice(0, BROKERS_MAX);
  return brokers.filter(it => chosen.includes(it));
}

/**
 * The leader and its followers, each with the parts of its time. The replicas sync in parallel.
 * @param {any} leader @param {any[]} brokers @param {number} followersMax
 */
function replicasOf(leader, brokers, followersMax) {
  const timesOf = (/** @type {any} */ broker) => {
    const { delays } = broker;
    const link = linkOf(leader, broker) ?? linkOf(broker, leader);
    const network = broker === leader ? 0 : link?.roundTripMs;
    // A sync that never ends has no duration.
    const isStalled = isSlow(delays, 'diskWaitMs');
    const sync = isStalled ? delays.diskWaitMs : delays?.syncMs;
    return { broker, link, network, sync, isStalled, total: (network ?? 0) + (sync ?? 0) };
  };
  // Only a follower measures the silence of its peer.
  const all = brokers
    .filter(it => it !== leader && (it.delays ? linkOf(it, leader)?.silenceMs != null : linkOf(leader, it)))
    .map(timesOf);
  const shown = [...all].sort((a, b) => b.total - a.total).slice(0, followersMax);
  return [timesOf(leader), ...all.filter(it => shown.includes(it))];
}

/**
 * @param {any[]} brokers
 * @param {any} [only] The only leader to show.
 */
export function writePath(brokers, only) {
  const leaders = (only ? [only] : slowest(brokers)).filter(it => it.leaderPartitions);
  if (!leaders.length) return nothing;
  const paths = leaders.map(leader => ({
    leader,
    replicas: replicasOf(leader, brokers, only ? Infinity : FOLLOWERS_MAX),
  }));
  const max = ceiling(
    Math.max(...paths.flatMap(it => [it.leader.produceMedianMs ?? 0, ...it.replicas.map(({ total }) => total)])),
  );
  const bar = (/** @type {string} */ kind, /** @type {number | null} */ ms) =>
    ms ? html`<i class=${kind} style=${`width:${(100 * ms) / max}%`}></i>` : nothing;
  const cell = (/** @type {number | null} */ ms, /** @type {boolean} */ isWarning, prefix = '') =>
    html`<td class=${`num ${isWarning ? 't-warn' : ms == null ? 'faint' : ''}`}>${known(ms, prefix)}</td>`;
  const rows = (/** @type {(typeof paths)[0]} */ { leader, replicas }) =>
    html`<tbody>
      <tr class="first">
        <td><b>Write to ${leader.brokerId}</b></td>
        <td class="draw"><div class="parts">${bar('total', leader.produceMedianMs)}</div></td>
        <td class="num dim" colspan="2">
          ${
            leader.produceMedianMs == null
              ? leader.recordsIn === 0
                ? 'no writes'
                : 'unknown'
              : html`<b>${latency(leader.produceMedianMs)}</b>, p99 ${latency(leader.produceP99Ms)}`
          }
        </td>
      </tr>
      ${replicas.map(({ broker, link, network, sync, isStalled }) => {
        const isSlowDisk = isStalled || isSlow(broker.delays, 'syncMs');
        return html`<tr>
          <td class="dim">${broker === leader ? 'leader' : 'follower'} ${broker.brokerId}</td>
          <td class="draw">
            <div class="parts">${bar(isSlowDisk ? 'lacks' : 'leads', sync)}${bar('bound', network)}</div>
          </td>
          ${cell(sync, isSlowDisk, isStalled ? '≥ ' : '')}
          ${broker === leader ? html`<td></td>` : cell(network, isSlow(link, 'roundTripMs'), '≤ ')}
        </tr>`;
      })}
    </tbody>`;
  return html`<section>
    <div class="head">
      <h2>Where a write spends its time</h2>
      <span class="right note legend"
        ><i class="total"></i>median <i class="leads"></i>sync <i class="bound"></i>network, at most</span
      >
    </div>
    <table class="lanes">
      <thead>
        <tr>
          <th>Replica</th>
          <th class="draw"><span>0</span><span>${latency(max)}</span></th>
          <th class="num">Sync</th>
          <th class="num">Network</th>
        </tr>
      </thead>
      ${paths.map(rows)}
    </table>
    <p class="note faint caption">
      Replicas sync in parallel. With <code>acks=all</code>, a write waits for the slowest one that is in sync. The time
      of the network is an upper bound: TCP's round-trip time includes up to 40 ms for delayed acknowledgements.
    </p>
  </section>`;
}

/** @param {any} from @param {any} to */
function linkCell(from, to) {
  const link = linkOf(from, to);
  if (from === to || !link) return html`<td class="num faint">${from === to ? '' : from.delays ? '–' : 'unknown'}</td>`;
  const faults = [
    isSlow(link, 'silenceMs') && `silent for ${latency(link.silenceMs)}`,
    link.lossRatio > 0 && `${short(100 * link.lossRatio)} % lost`,
  ].filter(Boolean);
  const isWarning = strain(link) >= 1;
  return html`<td class=${isWarning ? 'num t-warn' : 'num'}>
    ${isWarning ? mark('warn') : nothing}
    ${known(link.roundTripMs, '≤ ')}${faults.map(it => html`<small>${it}</small>`)}
  </td>`;
}

/** @param {any[]} all */
export function linkMatrix(all) {
  if (all.length < 2) return nothing;
  const brokers = slowest(all);
  return html`<section>
    <div class="head">
      <h2>Links between ${brokers.length < all.length ? `the ${brokers.length} slowest` : 'the'} brokers</h2>
      <span class="right note">round-trip time</span>
    </div>
    <div class="links" role="group" aria-label="Links" tabindex="0">
      <table>
        <thead>
          <tr>
            <th>From</th>
            ${brokers.map(it => html`<th class="num">to ${it.brokerId}</th>`)}
            <th class="num">Timers late</th>
          </tr>
        </thead>
        <tbody>
          ${brokers.map(
            from =>
              html`<tr>
                <td><b>${from.brokerId}</b></td>
                ${brokers.map(to => linkCell(from, to))}
                <td class=${isSlow(from.delays, 'timerDelayMs') ? 'num t-warn' : 'num dim'}>
                  ${known(from.delays?.timerDelayMs)}
                </td>
              </tr>`,
          )}
        </tbody>
      </table>
    </div>
    <p class="note faint caption">
      Only brokers that share a partition have a link. Timers are late if a broker lacks CPU time; 1 ms is normal.
    </p>
  </section>`;
}
