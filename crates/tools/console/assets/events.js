// @ts-check
/** Events in words: changes of the metadata, elections, and consumer groups. One incident is one event. */
import { call, path } from './api.js';
import { app, resource } from './state.js';
import { count, interleave, logText, names, ranges, utc } from './format.js';
import { elections, milliseconds } from './elections.js';

/** A change of the metadata. @typedef {{version: number, time: number, author: string, kind: string, subject: string, before: any, after: any}} Entry */
/** @typedef {{text: string, note: string, state: 'ok' | 'warn' | 'bad', path?: string, isRoutine?: boolean}} Description */
/** `entry` is the first change of the event, and `version` belongs to the last one. @typedef {Description & {time: number, author: string, version?: number, entry?: Entry}} Event */

/** Similar changes of partitions are one event if they are at most this far apart. */
const INCIDENT_MS = 5000;

/** The differences between two maps of settings. @param {Record<string, string>} before @param {Record<string, string>} after */
export function differences(before, after) {
  const all = [...new Set([...Object.keys(before), ...Object.keys(after)])].sort();
  const changed = all.filter(name => before[name] !== after[name]);
  return changed.map(name => `${name}: ${before[name] ?? 'default'} → ${after[name] ?? 'default'}`).join(', ');
}

/** Describes a change that is not about partitions. @param {Entry} entry @returns {Description} */
function describe({ kind, subject, before, after }) {
  const name = after?.topicName ?? after?.topic?.topicName ?? '', broker = after?.brokerId ?? after?.broker?.brokerId;
  const link = name ? path`/topics/${name}` : broker == null ? undefined : `/brokers/${broker}`;
  const say = (/** @type {string} */ text, note = '') => /** @type {Description} */ ({ text, note, state: 'ok', path: link });
  const settings = () => differences(before ?? {}, after.configs);
  switch (kind) {
    case 'TOPIC_CREATED': return { ...say(`Topic ${name} ${before ? 'restored' : 'created'}`, count(after.topic.partitions.length, 'partition')), isRoutine: name.startsWith('__') };
    case 'TOPIC_DELETED': return { ...say(`Topic ${name} deleted`, after.restorableUntilMs ? `can be restored until ${utc(after.restorableUntilMs)}` : ''), path: undefined };
    case 'TOPIC_PURGED': return { ...say(`Records of the deleted topic ${name} removed`), path: undefined };
    case 'TOPIC_CONFIGS_CHANGED': return say(`Settings of ${name} changed`, settings());
    case 'PARTITIONS_ADDED': return say(`Partitions added to ${name}`, ranges(after.partitions.map((/** @type {any} */ it) => it.id)));
    // The controller registers the brokers of its configuration before they start.
    case 'BROKER_REGISTERED': return after.broker.status === 'OFFLINE' ? { ...say(`Broker ${broker} added`), isRoutine: true } : say(`Broker ${broker} started`);
    case 'BROKER_REMOVED': return { ...say(`Broker ${broker} removed`), path: undefined };
    case 'BROKER_STATUS_CHANGED': return { ...say(`Broker ${broker} is ${after.status}`), state: after.status === 'ONLINE' ? 'ok' : after.status === 'OFFLINE' ? 'bad' : 'warn' };
    case 'BROKER_CONFIGS_CHANGED': return say(broker == null ? 'Settings of all brokers changed' : `Settings of broker ${broker} changed`, settings());
    case 'GROUP_CONFIGS_CHANGED': return { ...say(`Settings of group ${after.groupId} changed`, settings()), path: path`/groups/${after.groupId}` };
    default: return { ...say(`${kind.charAt(0)}${kind.slice(1).toLowerCase().replaceAll('_', ' ')}`, subject), isRoutine: true };
  }
}

/** The effects of changes of partitions, the worst one first. @param {Entry[]} entries */
function effects(entries) {
  const [all, without, elected, shrunk, grown, left, joined] = Array.from({ length: 7 }, () => new Set());
  for (const { before, after } of entries) {
    const old = new Map((before ?? []).map((/** @type {any} */ it) => [it.id, it]));
    for (const { id, leader, isr } of after.partitions) {
      const name = `${after.topicName}:${id}`, was = old.get(id) ?? { leader, isr };
      all.add(name);
      if (leader == null) without.add(name);
      else if (leader !== was.leader) elected.add(name);
      for (const broker of was.isr) if (!isr.includes(broker)) { shrunk.add(name); left.add(broker); }
      for (const broker of isr) if (!was.isr.includes(broker)) { grown.add(name); joined.add(broker); }
    }
  }
  const some = (/** @type {Set<string>} */ found) => (found.size === 1 ? `partition ${[...found][0]}` : count(found.size, 'partition'));
  const brokers = (/** @type {Set<number>} */ ids) => `Broker${ids.size > 1 ? 's' : ''} ${names([...ids].sort((a, b) => a - b))}`;
  /** @type {[number, string, Description['state'], string][]} */ const found = [
    [without.size, 'without', 'bad', `No leader for ${some(without)}`],
    [shrunk.size, 'shrunk', 'warn', `${brokers(left)} fell out of sync in ${some(shrunk)}`],
    [elected.size, 'elected', 'ok', `New leader${elected.size > 1 ? 's' : ''} for ${some(elected)}`],
    [grown.size, 'grown', 'ok', `${brokers(joined)} caught up in ${some(grown)}`],
  ];
  const occurred = found.filter(([number]) => number).map(([, kind, state, text]) => ({ kind, state, text }));
  return occurred.length ? occurred : [{ kind: 'other', state: /** @type {const} */ ('ok'), text: `Replicas changed in ${some(all)}` }];
}

/** The events in changes of the metadata, the newest first. @param {Entry[]} entries @returns {Event[]} */
export function metadataEvents(entries) {
  const isPart = (/** @type {Entry} */ entry) => entry.kind === 'PARTITIONS_CHANGED';
  /** @type {{first: Entry, last: Entry, parts: Entry[], kind?: string}[]} */ const incidents = [];
  for (const entry of [...entries].sort((a, b) => a.version - b.version || Number(isPart(a)) - Number(isPart(b)))) {
    const open = incidents.at(-1), kind = isPart(entry) ? effects([entry])[0].kind : undefined;
    if (kind && open && (open.last.version === entry.version || (open.kind === kind && entry.time - open.last.time <= INCIDENT_MS))) {
      open.parts.push(entry);
      open.last = entry;
    } else incidents.push({ first: entry, last: entry, parts: kind ? [entry] : [], kind });
  }
  return incidents.reverse().map(({ first, last, parts }) => {
    const common = { time: first.time, author: first.author, version: last.version, entry: first };
    if (!parts.length) return { ...common, ...describe(first) };
    const found = effects(parts), topics = [...new Set(parts.map(it => it.after.topicName))].sort().reverse();
    const note = (/** @type {{text: string}[]} */ rest) => rest.map(({ text }) => text[0].toLowerCase() + text.slice(1));
    if (!isPart(first)) return { ...common, ...describe(first), note: note(found.filter(it => it.kind !== 'shrunk')).join('; ') };
    const { state, text } = found[0];
    return { ...common, state, text, note: [...note(found.slice(1)), names(topics)].join('; '), path: topics.length === 1 ? path`/topics/${topics[0]}` : undefined };
  });
}

/** @param {import('./elections.js').Election} election @returns {Event} */
export function electionEvent({ term, leader, former, reason, from, to, hasGap }) {
  // After a transfer, there is no reason.
  const text = !hasGap ? `Node ${leader} became the controller` : reason ? `Controller ${former} failed, node ${leader} took over` : `Node ${leader} took over from controller ${former}`;
  const note = hasGap ? `no metadata changes for ${milliseconds(to - from)}` : `term ${term}`;
  return { time: from / 1000, text, note, state: hasGap && reason ? 'bad' : 'ok', author: `controller:${leader}`, path: `/quorum?term=${term}` };
}

/** A log line about a new generation of a consumer group. @param {any} line @returns {Event[]} */
export function rebalanceEvent(line) {
  // The lines of log files have their fields in the message.
  const found = [...logText(line).matchAll(/ (\w+)=(?:"((?:[^"\\]|\\.)*)"|(\S+))/g)];
  const { group, generation, members } = Object.fromEntries(found.map(([, name, quoted, plain]) => [name, quoted?.replace(/\\(["\\])/g, '$1') ?? plain]));
  if (group == null || generation == null) return [];
  const note = `generation ${generation}${members == null ? '' : ` with ${count(Number(members), 'member')}`}`;
  return [{ time: line.time, text: `Group ${group} rebalanced`, note, state: 'ok', author: line.process.replace('-', ':'), path: path`/groups/${group}`, isRoutine: true }];
}

/** Adds the events that are not in the metadata to those that are. */
export function eventSource() {
  const raft = resource(async () => elections(await call('/api/v1/raft/events')).map(it => ({ term: it.term, event: electionEvent(it) })));
  /** @type {WeakMap<Entry[], Event[]>} */ const described = new WeakMap();
  return {
    async refresh() {
      // The last event of an election can follow its new term.
      if (!raft.data || raft.data[0]?.term !== app.overview?.term) await raft.refresh();
    },
    /** All events since `from`, the newest first. @param {Entry[]} entries @param {Event[]} [others] @returns {Event[]} */
    merge(entries, others = [], from = 0) {
      if (!described.has(entries)) described.set(entries, metadataEvents(entries));
      const further = [(raft.data ?? []).map(it => it.event), others].map(events => events.filter(it => it.time >= from));
      return interleave([described.get(entries) ?? [], ...further], (a, b) => b.time - a.time);
    },
  };
}
