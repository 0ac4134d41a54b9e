// @ts-check
/**
 * The forms that change permissions, and the parts that several pages about access share. The console expands
 * activities as `dmq allow` does.
 */
import { html, nothing, repeat } from './view.js';
import { call, query } from './api.js';
import { change, openForm } from './state.js';
import { mark } from './charts.js';
import { capital, count, exact } from './format.js';

export const ACLS = '/api/v1/metadata/acls';
export const PERMISSIONS = '/api/v1/permissions';
export const OPERATIONS = [
  'read',
  'write',
  'describe',
  'create',
  'delete',
  'alter',
  'describe-configs',
  'alter-configs',
  'idempotent-write',
  'cluster-action',
  'all',
];
export const RESOURCES = ['topic', 'group', 'transactional-id', 'key', 'subject', 'cluster'];
const SINGLE = 'one operation';
const UNDECIDED = 'choose…';

/** @typedef {import('./state.js').Action} Action */
/** @typedef {Record<string, string>} Values */
/** @typedef {{acl: Record<string, string>, sentence: string, removeCommand?: string}} Rule */
/** @typedef {{operation: string, resourceType: string, name: string}} Missing */

/** `describe-configs` as the REST API writes it. @param {string} word */
export const constant = word => word.toUpperCase().replaceAll('-', '_');
/** `DESCRIBE_CONFIGS` as `dmq` writes it. @param {string} name */
export const word = name => name.toLowerCase().replaceAll('_', '-');
/** `alice` for `User:alice`. @param {string} principal */
export const userName = principal => principal.replace(/^User:/, '');

/**
 * Explains that the cluster does not enforce permissions, or shows nothing.
 * @param {string | undefined} authorization
 */
export function securityNote(authorization) {
  if (authorization === 'report') {
    return html`<div class="panel advice">
      <p><b>This cluster reports missing permissions, but does not enforce them.</b></p>
      <p class="dim">
        Grant what this command lists. Then set <code>security.authorization</code> to <code>enforce</code>.
      </p>
      <pre class="command">dmq acl would-refuse</pre>
    </div>`;
  }
  return authorization !== 'off'
    ? nothing
    : html`<div class="panel advice">
        <p><b>This cluster does not check permissions: each client may do everything.</b></p>
        <p class="dim">
          Start a local cluster with TLS, users, permissions and an audit log. For a running cluster, follow “Secure a
          running cluster without downtime” in <code>docs/operate/security.md</code>.
        </p>
        <pre class="command">dmq up --secure</pre>
      </div>`;
}

/** Returns `authorization` and `superUsers` of the cluster, with few ACLs. */
export const readPolicy = () => call(`${ACLS}${query({ principal: 'User:*' })}`);

/** @param {Values} values */
const isSingle = ({ activity }) => activity === SINGLE;
/** @param {Values} values */
const hasTopics = values => !isSingle(values) && !['monitor', 'admin'].includes(values.activity);

/** Returns the missing input, if there is one. @param {Values} values */
function missingInput(values) {
  if (!values.user.trim()) return 'Enter a user.';
  if (values.activity === UNDECIDED) return 'Choose an activity.';
  if (isSingle(values)) return values.resource === 'cluster' || values.name ? '' : 'Enter a name.';
  return !hasTopics(values) || values.topics.trim() || (values.activity === 'consume' && values.group)
    ? ''
    : 'Enter a topic.';
}

/** @param {Values} values @param {boolean} remove */
function plan(values, remove) {
  const { user, effect, activity, topics, group, operation, resource, name, host } = values;
  const scope = isSingle(values)
    ? { operation: constant(operation), resourceType: constant(resource), name }
    : { activity, topics: hasTopics(values) && topics, group: activity === 'consume' && group };
  return call(
    `${PERMISSIONS}/plan${query({ user: user.trim(), permission: constant(effect), ...scope, host: host.trim(), remove })}`,
  );
}

/**
 * Adds or removes the ACLs of an activity or of one operation.
 * @param {Values} preset
 * @param {{remove?: boolean, text?: string, warning?: () => Promise<unknown>}} [options]
 * @returns {Action}
 */
export function grant(preset = {}, { remove = false, text, warning } = {}) {
  /** The plan for the latest complete input. @type {any} */ let planned = null;
  let latest = 0;
  /** @type {Promise<unknown> | undefined} */ let warned;
  /** @type {import('./state.js').Field[]} */ const fields = [
    { name: 'user', label: 'User', hint: 'or Role:NAME, or * for all users' },
    { name: 'effect', label: 'Effect', options: ['allow', 'deny'], hint: 'deny takes precedence' },
    {
      name: 'activity',
      label: 'Activity',
      options: [
        ...(preset.activity === UNDECIDED ? [UNDECIDED] : []),
        'produce',
        'consume',
        'manage',
        'monitor',
        'admin',
        SINGLE,
      ],
    },
    { name: 'topics', label: 'Topics', hint: 'orders-* for a prefix, * for all', optional: true, when: hasTopics },
    {
      name: 'group',
      label: 'Consumer group',
      hint: 'most consumers need one',
      optional: true,
      when: values => values.activity === 'consume',
    },
    { name: 'operation', label: 'Operation', options: OPERATIONS, when: isSingle },
    { name: 'resource', label: 'Resource', options: RESOURCES, when: isSingle },
    {
      name: 'name',
      label: 'Name',
      hint: 'app/* for a prefix, * for all',
      when: values => isSingle(values) && values.resource !== 'cluster',
    },
    { name: 'host', label: 'Only from', hint: 'an IP address or a network; optional', optional: true },
  ];
  return {
    title: remove ? 'Remove permissions' : 'Allow or deny',
    text,
    fields: fields.map(field => ({ ...field, value: preset[field.name] })),
    button: remove ? 'Remove' : 'Save',
    command: () => (planned ? change('POST', ACLS, planned.request, planned.command) : { curl: '', dmq: '' }),
    async preview(values) {
      const request = ++latest;
      const missing = missingInput(values);
      let result = null;
      try {
        result = missing ? null : await plan(values, remove);
      } finally {
        if (request === latest) planned = result;
      }
      return html`${await (warned ??= warning?.())}${
        missing
          ? html`<p class="dim">${missing}</p>`
          : html`<p class="dim">${remove ? 'Removes' : 'Adds'} ${count(result.sentences.length, 'ACL')}:</p>
              <ul class="sentences">
                ${result.sentences.map((/** @type {string} */ it) => html`<li>${it}</li>`)}
              </ul>`
      }`;
    },
    async submit(values) {
      if (missingInput(values)) throw new Error(missingInput(values));
      const { request, sentences } = await plan(values, remove);
      const { removed } = await call(ACLS, { method: 'POST', body: request });
      if (!remove) return sentences.length === 1 ? `Now ${sentences[0]}.` : `Saved ${count(sentences.length, 'ACL')}.`;
      // A typo must not look like a revocation.
      if (!removed.flat().length) throw new Error('None of these ACLs exists, so nothing was removed.');
      return `Removed ${exact(removed.flat().length)} of ${count(sentences.length, 'ACL')}.`;
    },
  };
}

/**
 * Grants the permission that a request has lacked.
 * @param {string} user
 * @param {Missing} missing
 * @param {string} [host]
 * @returns {Action}
 */
export function grantMissing(user, missing, host) {
  const { operation, resourceType, name } = missing;
  const single = { user, activity: SINGLE, operation: word(operation), resource: word(resourceType), name };
  /** @type {Record<string, Values>} */ const activities = {
    'TOPIC WRITE': { activity: 'produce', topics: name },
    'TOPIC READ': { activity: 'consume', topics: name },
    'TOPIC DESCRIBE': { activity: UNDECIDED, topics: name },
    'GROUP READ': { activity: 'consume', group: name },
    'GROUP DESCRIBE': { activity: 'consume', group: name },
  };
  // The client chooses the name. With other characters, it could stand for several topics.
  const preset = {
    ...single,
    ...(resourceType !== 'TOPIC' || /^[\w.-]+$/.test(name) ? activities[`${resourceType} ${operation}`] : {}),
  };
  const warning = async () => {
    const { allowed, reason, acl } = await call(`${PERMISSIONS}/why${query({ user, ...missing, host })}`).catch(
      () => ({}),
    );
    if (allowed) return html`<p class="dim">The refused operation is allowed by now.</p>`;
    return acl ? html`<p class="t-warn">A DENY takes precedence: ${reason}. Remove it first.</p>` : nothing;
  };
  return grant(preset, {
    warning,
    text:
      preset.activity === UNDECIDED
        ? 'Clients look up a topic before they use it, so the refusal does not show whether this one produces or consumes.'
        : undefined,
  });
}

/** @param {Rule} rule @returns {Action} */
export const removeRule = ({ acl, sentence, removeCommand = '' }) => ({
  title: 'Remove an ACL',
  text: `This no longer applies: ${sentence}.`,
  fields: [],
  button: 'Remove',
  command: () => change('POST', ACLS, { remove: [acl] }, removeCommand),
  async submit() {
    await call(ACLS, { method: 'POST', body: { remove: [acl] } });
    return 'Removed the ACL.';
  },
});

/** @param {{rows: Rule[], total: number}} list */
export function ruleTable({ rows, total }) {
  if (!rows.length) return nothing;
  return html`<table>
      <thead>
        <tr>
          <th>Permission</th>
          <th class="wide">Operation</th>
          <th><span class="hidden">Actions</span></th>
        </tr>
      </thead>
      <tbody>
        ${repeat(
          rows,
          it => JSON.stringify(it.acl),
          it =>
            html`<tr>
              <td class="wrap">
                <span class="say">${mark(it.acl.permission === 'DENY' ? 'bad' : 'ok')}<span>${it.sentence}</span></span>
              </td>
              <td class="dim wide">${capital(word(it.acl.permission))} ${word(it.acl.operation)}</td>
              <td class="actions">
                <button class="plain link" @click=${() => openForm(removeRule(it))}>Remove…</button>
              </td>
            </tr>`,
        )}
      </tbody>
    </table>
    ${total > rows.length ? html`<p class="faint">and ${exact(total - rows.length)} more</p>` : nothing}`;
}

/**
 * An input or a list of options that filters a page.
 * @param {string} label
 * @param {Values} values
 * @param {string} name
 * @param {() => void} changed
 * @param {{options?: string[], hint?: string}} [form]
 */
export function control(label, values, name, changed, { options, hint } = {}) {
  const set = (/** @type {any} */ event) => {
    values[name] = event.target.value;
    changed();
  };
  return html`<label
    ><span>${label}</span>${
      options
        ? html`<select @change=${set}>
            ${options.map(option => html`<option ?selected=${option === values[name]}>${option}</option>`)}
          </select>`
        : html`<input
            .value=${values[name]}
            placeholder=${hint ?? nothing}
            autocapitalize="none"
            spellcheck="false"
            @input=${set}
          />`
    }</label
  >`;
}
