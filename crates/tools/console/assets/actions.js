// @ts-check
/** Changes of the cluster, with the same command for a terminal. */
import { html, nothing } from './view.js';
import { ApiError, call, path, query, randomKey } from './api.js';
import { app, change } from './state.js';
import { count, exact, shell } from './format.js';

/** @typedef {import('./state.js').Action} Action */
/** @typedef {Record<string, string>} Values */

const TOPICS = '/api/v1/metadata/topics';
const open = (/** @type {string} */ place) => {
  app.go(place);
};
/** The replication factor of new topics. */
const replicas = () => String(Math.min(3, app.overview?.brokers.length || 3));

const ENCODINGS = ['with the schema', 'as plain text'];

/** The subjects for the keys and the values of a topic. @typedef {{keySchema?: string, valueSchema?: string}} Subjects */

/** @param {string} topic @returns {Promise<Subjects>} */
async function subjectsOf(topic) {
  /** @type {string[]} */ const all = await call(`/api/v1/registry/subjects${query({ subjectPrefix: `${topic}-` })}`);
  const [keySchema, valueSchema] = ['key', 'value'].map(part => all.find(name => name === `${topic}-${part}`));
  return { keySchema, valueSchema };
}

/**
 * Text as JSON. Objects and arrays stay as they are, and with a schema so do all other JSON values.
 * @param {string} text @param {string} [subject]
 */
export function asJson(text, subject) {
  try {
    JSON.parse(text);
    if (subject || /^\s*[[{]/.test(text)) return text;
  } catch {
    // It is sent as a string.
  }
  return JSON.stringify(text);
}

/**
 * Reads lines such as `source=shop` or `source: shop`. A line without a separator has no `value`.
 * @param {string} text
 */
const headersOf = (text = '') =>
  text
    .split('\n')
    .filter(line => line.trim())
    .map(line => {
      const [, key = line, value] = /^(.+?)(?:=|: )(.*)$/s.exec(line) ?? [];
      return { key: key.trim(), value };
    });

/**
 * The request of one record. The value keeps its exact text, such as `12.50`.
 * @param {Values} values @param {Subjects} [subjects]
 */
export function recordBody({ key, value, headers: lines }, { keySchema, valueSchema } = {}) {
  const headers = headersOf(lines);
  const members = (/** @type {Record<string, unknown>} */ all) =>
    Object.entries(all)
      .flatMap(([name, json]) => (json ? [`"${name}": ${json}`] : []))
      .join(', ');
  const record = members({
    key: key && (keySchema ? asJson(key, keySchema) : JSON.stringify(key)),
    value: asJson(value, valueSchema),
    headers: headers.length && JSON.stringify(headers),
  });
  return `{${members({
    keySchema: key && JSON.stringify(keySchema),
    valueSchema: JSON.stringify(valueSchema),
    records: `[{${record}}]`,
  })}}`;
}

/** Writes a record, by default with the schemas of its topic. Creates the topic if necessary. @param {Values} values */
export async function produceRecord(values) {
  const subjects = values.encoding === ENCODINGS[1] ? {} : await subjectsOf(values.topic);
  const incomplete = headersOf(values.headers).find(header => header.value === undefined);
  if (incomplete) throw new Error(`The header “${incomplete.key}” has no value. Write it as ${incomplete.key}=text.`);
  const send = async () => {
    const response = await fetch(path`/api/v1/topics/${values.topic}/records`, {
      method: 'POST',
      body: recordBody(values, subjects),
      headers: { 'content-type': 'application/json', 'x-dmq-console': '1', 'idempotency-key': key },
    });
    return { ok: response.ok, json: await response.json() };
  };
  const key = randomKey();
  let { ok, json } = await send();
  if (!ok && json.code === 'UNKNOWN_TOPIC') {
    await call(TOPICS, {
      method: 'POST',
      body: topicBody({ name: values.topic, partitions: '3', replicas: replicas() }),
    });
    ({ ok, json } = await send());
  }
  if (!ok) throw new ApiError(json.detail, json.code, json.status, json);
  const [{ partition, offset }] = json;
  return `Written to ${values.topic}, partition ${partition}, offset ${exact(offset)}.`;
}

/** @param {Values} values @param {Subjects} subjects */
function produceWithDmq({ topic, key, value, headers }, { keySchema, valueSchema }) {
  const command = `dmq produce ${shell(topic)}${headersOf(headers)
    .map(it => ` -H ${shell(`${it.key}=${it.value ?? ''}`)}`)
    .join('')}`;
  if (valueSchema || (key && keySchema)) {
    const json = (/** @type {string} */ text, /** @type {string | undefined} */ subject) =>
      subject ? asJson(text, subject).replace(/\s*\n\s*/g, ' ') : JSON.stringify(text);
    const line = `{${key ? `"key": ${json(key, keySchema)}, ` : ''}"value": ${json(value, valueSchema)}}`;
    const options = [
      key && keySchema && `--key-schema ${shell(keySchema)}`,
      valueSchema && `--schema ${shell(valueSchema)}`,
    ];
    return `printf '%s\\n' ${shell(line)} | ${command} --json ${options.filter(Boolean).join(' ')}`;
  }
  // Each line is a record, the first colon ends the key, and `echo` of some shells interprets backslashes and options.
  if (/[\n\\]/.test(key + value) || key.includes(':') || /^-/.test(key || value))
    return `printf '%s\\n' ${shell(JSON.stringify({ key: key || undefined, value }))} | ${command} --json`;
  return key ? `echo ${shell(`${key}:${value}`)} | ${command} --key-separator :` : `echo ${shell(value)} | ${command}`;
}

/** @param {Values} values @param {Subjects} [subjects] */
export const produceCommand = (values, subjects = {}) => ({
  curl:
    `curl -s ${location.host}${path`/api/v1/topics/${values.topic}/records`} -H 'content-type: ` +
    `application/json' -d ${shell(recordBody(values, subjects))}`,
  dmq: produceWithDmq(values, subjects),
});

/** @param {string} topic @returns {Action} */
export function produce(topic, key = '', value = '', headers = '', isPlain = false) {
  /** The subjects by topic, or `null` if the registry has failed. @type {Map<string, Subjects | null>} */
  const known = new Map();
  const namesOf = (/** @type {string} */ topic) =>
    Object.values(known.get(topic) ?? {})
      .filter(Boolean)
      .join(' and ');
  return {
    title: 'Produce a record',
    fields: [
      { name: 'topic', label: 'Topic', value: topic },
      { name: 'key', label: 'Key', value: key, optional: true },
      { name: 'value', label: 'Value', value, type: 'area', hint: 'JSON or text' },
      {
        name: 'headers',
        label: 'Headers',
        value: headers,
        type: 'area',
        rows: 2,
        optional: true,
        hint: 'One per line, such as source=shop',
      },
      {
        name: 'encoding',
        label: 'Encode',
        options: ENCODINGS,
        value: ENCODINGS[Number(isPlain)],
        when: ({ topic }) => known.get(topic) === null || Boolean(namesOf(topic)),
      },
    ],
    button: 'Produce',
    command: values => produceCommand(values, (values.encoding === ENCODINGS[0] && known.get(values.topic)) || {}),
    async preview({ topic, encoding }) {
      if (topic && !known.has(topic)) known.set(topic, await subjectsOf(topic).catch(() => null));
      if (known.get(topic) === null) return html`<p class="t-warn">It is unknown whether this topic has a schema.</p>`;
      if (!namesOf(topic)) return nothing;
      return encoding === ENCODINGS[0]
        ? html`<p class="dim long">The broker encodes the JSON with the latest version of ${namesOf(topic)}.</p>`
        : html`<p class="t-warn long">Consumers that expect ${namesOf(topic)} cannot read plain text.</p>`;
    },
    submit: produceRecord,
  };
}

/** @returns {Action} */
export const createTopic = () => ({
  title: 'Create a topic',
  fields: [
    { name: 'name', label: 'Name' },
    { name: 'partitions', label: 'Partitions', type: 'number', value: '3' },
    { name: 'replicas', label: 'Replicas', type: 'number', value: replicas() },
  ],
  button: 'Create',
  command: values =>
    change(
      'POST',
      TOPICS,
      topicBody(values),
      `dmq topic create ${shell(values.name)} -p ${values.partitions} -r ${values.replicas}`,
    ),
  async submit(values) {
    await call(TOPICS, { method: 'POST', body: topicBody(values) });
    open(path`/topics/${values.name}`);
    return `Created ${values.name}.`;
  },
});

const topicBody = (/** @type {Values} */ values) => ({
  topicName: values.name,
  numPartitions: Number(values.partitions),
  replicationFactor: Number(values.replicas),
});

/** @param {string} name @param {string} topicId @param {number} partitions @returns {Action} */
export const addPartitions = (name, topicId, partitions) => {
  const url = TOPICS + path`/${name}`;
  const body = (/** @type {Values} */ values) => ({ numPartitions: Number(values.partitions) });
  return {
    title: `Add partitions to ${name}`,
    text: 'Records with the same key can be in another partition afterwards. The number cannot decrease.',
    fields: [{ name: 'partitions', label: 'Partitions', type: 'number', value: String(partitions + 1) }],
    button: 'Add',
    command: values => change('PATCH', url, body(values), `dmq topic alter ${shell(name)} -p ${values.partitions}`),
    async submit(values) {
      await call(url, { method: 'PATCH', body: { topicId, ...body(values) } });
      return `${name} has ${count(Number(values.partitions), 'partition')}.`;
    },
  };
};

/**
 * The id protects a topic that takes the name while the form is open.
 * @param {string} name
 * @param {string} topicId
 * @returns {Action}
 */
export const deleteTopic = (name, topicId) => {
  const url = TOPICS + path`/${name}`;
  return {
    title: `Delete ${name}`,
    text: 'You can restore the topic with its records for the time in deletion.retention.ms, by default 24 h.',
    fields: [],
    confirm: name,
    button: 'Delete',
    command: () => change('DELETE', url, undefined, `dmq topic delete ${shell(name)}`),
    async submit() {
      await call(url + path`?topicId=${topicId}`, { method: 'DELETE' });
      open('/topics');
      return `Deleted ${name}. You can restore it below the list of topics.`;
    },
  };
};

const PLACES = ['earliest', 'latest', 'timestamp', 'offset', 'shift'];

/** The body of a reset, or an error for an invalid number. @param {Values} values @param {boolean} dryRun */
export function resetBody({ to, value, topic, partition }, dryRun) {
  const topics = topic ? [{ topic, ...(partition === '' ? {} : { partitions: [Number(partition)] }) }] : undefined;
  if (to === 'earliest' || to === 'latest') return { to, topics, dryRun };
  const number = to === 'timestamp' && !/^\d+$/.test(value) ? Date.parse(value) : Number(value);
  if (value === '' || !Number.isSafeInteger(number))
    throw new Error(to === 'timestamp' ? 'Enter a time, such as 2026-12-01T10:00.' : 'Enter a whole number.');
  return { to: { [to]: number }, topics, dryRun };
}

/** @param {string} group @param {Partial<Values>} [preset] @returns {Action} */
export const resetOffsets = (group, preset = {}) => {
  const url = path`/api/v1/groups/${group}/offsets`;
  const target = (/** @type {Values} */ { to, value }) =>
    ({ earliest: to, latest: to, timestamp: value, offset: `offset=${value}`, shift: `shift=${value}` })[to] ?? '';
  const part = (/** @type {Values} */ { topic, partition }) =>
    topic ? ` --topic ${shell(partition === '' ? topic : `${topic}:${partition}`)}` : '';
  const dmq = (/** @type {Values} */ values) =>
    `dmq group reset ${shell(group)} --to ${shell(target(values))}${part(values)} --execute`;
  return {
    title: `Reset the offsets of ${group}`,
    text: 'The group must have no members. Stop its consumers first.',
    fields: [
      { name: 'to', label: 'Continue at', options: PLACES, value: preset.to },
      {
        name: 'value',
        label: 'Time, offset or number of records',
        value: preset.value ?? '',
        optional: true,
        hint: 'not for earliest and latest',
      },
      { name: 'topic', label: 'Topic', value: preset.topic ?? '', optional: true, hint: 'empty: all topics' },
      {
        name: 'partition',
        label: 'Partition',
        value: preset.partition ?? '',
        optional: true,
        hint: 'empty: all partitions',
      },
    ],
    button: 'Reset',
    command(values) {
      try {
        return change('POST', url, resetBody(values, false), dmq(values));
      } catch {
        return { curl: '', dmq: dmq(values) };
      }
    },
    async preview(values) {
      const { partitions } = await call(url, { method: 'POST', body: resetBody(values, true) });
      return html`<table>
          <caption>
            New offsets
          </caption>
          <thead>
            <tr>
              <th>Partition</th>
              <th class="num">From</th>
              <th class="num">To</th>
            </tr>
          </thead>
          <tbody>
            ${partitions.slice(0, 12).map(
              (/** @type {any} */ it) =>
                html`<tr>
                  <td>${it.topic}:${it.partition}</td>
                  <td class="num">${exact(it.from)}</td>
                  <td class="num">${exact(it.to)}</td>
                </tr>`,
            )}
          </tbody>
        </table>
        ${partitions.length > 12 ? html`<p class="faint">and ${partitions.length - 12} more</p>` : ''}`;
    },
    async submit(values) {
      const { partitions } = await call(url, { method: 'POST', body: resetBody(values, false) });
      return `Changed the offsets of ${count(partitions.length, 'partition')}.`;
    },
  };
};

/** @param {string} group @returns {Action} */
export const deleteGroup = group => {
  const url = path`/api/v1/groups/${group}`;
  return {
    title: `Delete ${group}`,
    text: 'This deletes the group and its offsets. The group must have no members.',
    fields: [],
    confirm: group,
    button: 'Delete',
    command: () => change('DELETE', url, undefined, `dmq group delete ${shell(group)}`),
    async submit() {
      await call(url, { method: 'DELETE' });
      open('/groups');
      return `Deleted ${group}.`;
    },
  };
};

/** @param {string[]} nodes @returns {Action} */
export const transferLeadership = nodes => {
  const url = '/api/v1/raft/transfer-leader';
  return {
    title: 'Transfer leadership',
    text: 'Another metadata node becomes the controller. This takes a few milliseconds.',
    fields: [{ name: 'node', label: 'New controller', options: nodes }],
    button: 'Transfer',
    command: values => change('POST', url, { nodeId: Number(values.node) }, `dmq raft members transfer ${values.node}`),
    async submit(values) {
      await call(url, { method: 'POST', body: { nodeId: Number(values.node) } });
      return `Node ${values.node} is the controller.`;
    },
  };
};
