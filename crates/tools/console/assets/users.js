// @ts-check
/** Users with their passwords, API tokens and roles. No command and no URL contains a secret. */
import { html, nothing, repeat } from './view.js';
import { ApiError, call, path, query } from './api.js';
import { app, change, copy, openForm, read, resource } from './state.js';
import { auditLog, combined, entryTable, hasNoLog, refusalsIn } from './audit.js';
import { count, duration, exact, moment, names, shell, utc } from './format.js';
import { PERMISSIONS, grant, readPolicy, ruleTable, securityNote, userName } from './grants.js';
import { failure, withoutData } from './refusal.js';

export const USERS = '/api/v1/metadata/users';
const ROWS = 200;
const DAY_MS = 86_400_000;

/** @typedef {import('./state.js').Action} Action */
/** @typedef {{name: string, expiresAt: number}} Token */
/** @typedef {{name: string, credentials: unknown[], tokens: Token[], roles?: string[]}} User */

const urlOf = (/** @type {string} */ user) => USERS + path`/${user}`;
/** The roles of a user, without `Role:`. @param {User} user */
export const rolesOf = user => (user.roles ?? []).map(role => role.replace(/^Role:/, ''));

/** A user of a certificate or an identity provider is not stored. @param {string} name @returns {Promise<User>} */
const readUser = name =>
  call(urlOf(name)).catch(error => {
    if (error instanceof ApiError && error.status === 404) return { name, credentials: [], tokens: [] };
    throw error;
  });

/** @param {string} noun @param {string} value */
const secret = (noun, value) =>
  html`<p class="dim">Copy the ${noun} now. The cluster cannot show it again.</p>
    <pre class="command secret">${value}</pre>
    <p><button @click=${() => copy(value, noun)}>Copy the ${noun}</button></p>`;

/** Creates a user, or replaces the password of `existing`. @param {string} [existing] @returns {Action} */
export function setPassword(existing) {
  const nameIn = (/** @type {Record<string, string>} */ values) => existing ?? values.user.trim();
  return {
    title: existing ? `Set the password of ${existing}` : 'Add a user',
    text: existing
      ? 'Connections that use the old password are closed within seconds.'
      : 'A new user has no permissions of its own.',
    fields: [
      ...(existing ? [] : [{ name: 'user', label: 'Name' }]),
      { name: 'password', label: 'Password', type: 'password', optional: true, hint: 'leave it empty to generate one' },
    ],
    button: existing ? 'Set password' : 'Add user',
    command(values) {
      const user = nameIn(values) || 'NAME';
      const command = change('PUT', `${urlOf(user)}/password`, {}, `dmq user add ${shell(user)}`);
      return values.password
        ? { curl: command.curl.replace(/'{}'$/, '@-'), dmq: `${command.dmq} --password-stdin` }
        : command;
    },
    preview: async ({ password }) =>
      password
        ? html`<p class="dim">
            The commands read the password from standard input, curl as <code>{"password": "…"}</code>.
          </p>`
        : nothing,
    async submit(values) {
      const user = nameIn(values);
      // Kafka's tools write `User:alice`. Permissions for `Role:ops` would go to that role.
      if (!existing && /^(User|Role):/.test(user))
        throw new Error('Enter the name without “User:” or “Role:”. To create a role, add it on the page of a user.');
      // The same request replaces a password, which would disconnect the clients of that user.
      if (!existing && (await readUser(user)).credentials.length)
        throw new Error(`The user ${user} exists. Its page can set a new password.`);
      const { password } = await call(`${urlOf(user)}/password`, {
        method: 'PUT',
        body: { password: values.password || undefined },
      });
      if (!existing) app.go(path`/users/${user}`);
      if (!password) return existing ? `${user} has the new password.` : `Added the user ${user}.`;
      return { title: `The password of ${user}`, view: () => secret('password', password) };
    },
  };
}

/** @param {string} user @returns {Action} */
const deleteUser = user => ({
  title: `Delete ${user}`,
  text:
    'This deletes the password, the tokens and the roles, and closes the connections that use them. ' +
    'The ACLs stay, and would apply to a new user with this name.',
  fields: [],
  button: 'Delete user',
  confirm: user,
  command: () => change('DELETE', urlOf(user), undefined, `dmq user delete ${shell(user)}`),
  async submit() {
    await call(urlOf(user), { method: 'DELETE' });
    app.go('/users');
    return `Deleted the user ${user}.`;
  },
});

/** @param {string} user @returns {Action} */
function createToken(user) {
  const url = `${urlOf(user)}/tokens`;
  const body = (/** @type {Record<string, string>} */ { name, days }) => ({
    name: name || 'NAME',
    expiresInDays: Number(days),
  });
  return {
    title: `Create a token for ${user}`,
    text: 'Programs use a token in place of the password. It has the permissions of its user.',
    fields: [
      { name: 'name', label: 'Name', hint: 'for example ci' },
      { name: 'days', label: 'Valid for days', type: 'number', value: '90', hint: '1 to 3,650' },
    ],
    button: 'Create token',
    command: values =>
      change(
        'POST',
        url,
        body(values),
        `dmq token create ${shell(user)} ${shell(body(values).name)} --days ${shell(values.days)}`,
      ),
    async submit(values) {
      const { token, expiresAt } = await call(url, { method: 'POST', body: body(values) });
      return {
        title: `The token ${values.name} of ${user}`,
        view: () =>
          html`${secret('token', token)}
            <p class="dim">
              It expires on ${moment(expiresAt)}. Kafka clients send it with the mechanism PLAIN, and HTTP clients in
              <code>Authorization: Bearer</code>.
            </p>`,
      };
    },
  };
}

/**
 * @param {string} title
 * @param {string} text
 * @param {string} button
 * @param {string} url
 * @param {string} dmq
 * @param {string} result
 * @returns {Action}
 */
const removal = (title, text, button, url, dmq, result) => ({
  title,
  text,
  fields: [],
  button,
  command: () => change('DELETE', url, undefined, dmq),
  async submit() {
    await call(url, { method: 'DELETE' });
    return result;
  },
});

const revokeToken = (/** @type {string} */ user, /** @type {string} */ token) =>
  removal(
    `Revoke the token ${token}`,
    'Connections that use it are closed within seconds.',
    'Revoke',
    urlOf(user) + path`/tokens/${token}`,
    `dmq token revoke ${shell(user)} ${shell(token)}`,
    `Revoked the token ${token}.`,
  );

const removeRole = (/** @type {string} */ user, /** @type {string} */ role) =>
  removal(
    `Remove the role ${role} from ${user}`,
    'The ACLs of the role no longer apply to this user.',
    'Remove',
    urlOf(user) + path`/roles/${role}`,
    `dmq role remove ${shell(role)} ${shell(user)}`,
    `${user} no longer has the role ${role}.`,
  );

/** @param {string} user @returns {Action} */
function addRole(user) {
  const url = (/** @type {string} */ role) => urlOf(user) + path`/roles/${role}`;
  return {
    title: `Give ${user} a role`,
    text: 'A role is a named set of users. The ACLs for Role:NAME apply to all of them.',
    fields: [{ name: 'role', label: 'Role', hint: 'an existing role or a new one' }],
    button: 'Add role',
    command: ({ role }) =>
      change('PUT', url(role || 'ROLE'), undefined, `dmq role add ${shell(role || 'ROLE')} ${shell(user)}`),
    async submit({ role }) {
      await call(url(role), { method: 'PUT' });
      return `${user} has the role ${role}.`;
    },
  };
}

/** @param {URLSearchParams} search @returns {import('./state.js').Page} */
export function usersPage(search) {
  let filter = search.get('filter') ?? '';
  /** @type {ReturnType<typeof resource<User[]>>} */ const list = resource(() => call(USERS));
  const policy = resource(readPolicy);
  const row = (/** @type {User} */ user) =>
    html`<tr>
      <td class="cut">
        <a data-row href=${path`/users/${userName(user.name)}`}>${userName(user.name)}</a
        >${policy.data?.superUsers?.includes(user.name) ? html` <span class="faint">super user</span>` : nothing}
      </td>
      <td class="dim wide">${user.credentials.length ? 'set' : 'none'}</td>
      <td class="cut">${user.tokens.map(it => it.name).join(', ') || '–'}</td>
      <td class="cut">${rolesOf(user).join(', ') || '–'}</td>
    </tr>`;
  return {
    title: 'Users',
    section: '/users',
    interval: 5000,
    async refresh() {
      await list.refresh();
      if (list.data && !policy.data) await policy.refresh();
    },
    command: () => read(USERS, 'dmq user list'),
    view() {
      const { data, error } = list;
      if (!data) return withoutData('Users', error);
      const shown = data.filter(user =>
        [userName(user.name), ...rolesOf(user)].some(it => it.toLowerCase().includes(filter.toLowerCase())),
      );
      return html`<section class="answer">
          <div class="acts"><button class="main" @click=${() => openForm(setPassword())}>Add a user…</button></div>
          <h1>${data.length ? `The cluster has ${count(data.length, 'user')}.` : 'The cluster has no users yet.'}</h1>
          <p>
            Give each application its own user. Users of certificates or of an identity provider appear here only with a
            password, a token or a role.
          </p>
        </section>
        ${securityNote(policy.data?.authorization)}${failure(error)}
        ${
          data.length
            ? html`<label class="filter"
                ><span class="hidden">Filter</span
                ><input
                  data-filter
                  type="search"
                  placeholder="User or role"
                  .value=${filter}
                  spellcheck="false"
                  @input=${(/** @type {any} */ event) => {
                    filter = event.target.value;
                    app.update();
                  }}
              /></label>`
            : nothing
        }
        ${
          shown.length
            ? html`<table>
                <thead>
                  <tr>
                    <th>User</th>
                    <th class="wide">Password</th>
                    <th>Tokens</th>
                    <th>Roles</th>
                  </tr>
                </thead>
                <tbody>
                  ${repeat(shown.slice(0, ROWS), it => it.name, row)}
                </tbody>
              </table>`
            : nothing
        }
        ${shown.length > ROWS ? html`<p class="faint">and ${exact(shown.length - ROWS)} more</p>` : nothing}`;
    },
  };
}

/** @param {string} title @param {unknown} right @param {unknown} content */
const part = (title, right, content) =>
  html`<section>
    <div class="head">
      <h2>${title}</h2>
      <span class="right">${right}</span>
    </div>
    ${content}
  </section>`;
const opener = (/** @type {string} */ label, /** @type {() => Action} */ action) =>
  html`<button class="plain link" @click=${() => openForm(action())}>${label}</button>`;
const none = (/** @type {string} */ text) => html`<p class="dim">${text}</p>`;

/** @param {string} name @returns {import('./state.js').Page} */
export function userPage(name) {
  const now = () => app.overview?.time ?? Date.now();
  const user = resource(() => readUser(name));
  const rules = resource(() => call(`${PERMISSIONS}${query({ user: name })}`));
  const log = auditLog({ user: name, kind: 'refusals', since: now() - DAY_MS });
  let refreshes = 0;
  const tokenRow = (/** @type {Token} */ token) =>
    html`<tr>
      <td class="cut">${token.name}</td>
      <td class=${token.expiresAt - now() < 7 * DAY_MS ? 't-warn' : 'dim'} title=${utc(token.expiresAt)}>
        ${token.expiresAt > now() ? `in ${duration(token.expiresAt - now())}` : 'expired'}
      </td>
      <td class="actions">${opener('Revoke…', () => revokeToken(name, token.name))}</td>
    </tr>`;
  const roleRow = (/** @type {string} */ role) =>
    html`<tr>
      <td class="cut"><a href=${`/permissions${query({ filter: `Role:${role}` })}`}>${role}</a></td>
      <td class="actions">${opener('Remove…', () => removeRole(name, role))}</td>
    </tr>`;
  function refusals() {
    if (hasNoLog(log.error)) return none('The cluster has no audit log.');
    if (log.error || !log.data) return log.error ? failure(log.error) : none('Loading…');
    if (log.data.entries.length) return entryTable(combined(log.data.entries), false);
    return none(
      `None in ${log.data.older === null ? 'the last 24 hours' : 'the latest part of the audit log'}. ` +
        `A refusal appears here within a few seconds.`,
    );
  }
  return {
    title: name,
    section: '/users',
    parent: '/users',
    interval: 2000,
    // The console reads all ACLs to find those of the user.
    async refresh() {
      await Promise.all([user.refresh(), log.refresh(), refreshes++ % 8 && rules.data ? null : rules.refresh()]);
    },
    async reload() {
      await Promise.all([user.refresh(), rules.refresh()]);
    },
    command: () => read(`${PERMISSIONS}${query({ user: name })}`, `dmq acl list --for ${shell(name)}`),
    view() {
      const { data } = user;
      const list = rules.data;
      if (!data || !list) return withoutData(name, user.error ?? rules.error);
      const roles = rolesOf(data);
      const refused = refusalsIn(log.data?.entries ?? []);
      const allowed = list.rows.some((/** @type {any} */ it) => it.acl.permission === 'ALLOW');
      const logins = [
        data.credentials.length ? 'a password' : '',
        data.tokens.length ? count(data.tokens.length, 'token') : '',
      ].filter(Boolean);
      const permissions = list.superUsers.includes(`User:${name}`)
        ? `${name} is a super user and may do everything.`
        : list.total === 1 && allowed
          ? `${list.rows[0].sentence}.`
          : list.total
            ? `${count(list.total, 'ACL')} ${list.total === 1 ? 'applies' : 'apply'} to ${name}.`
            : `${name} has no permissions yet.`;
      return html`<section class="answer">
          <div class="acts">
            <button @click=${() => openForm(setPassword(name))}>Set password…</button>
            ${
              logins.length || roles.length
                ? html`<button class="bad" @click=${() => openForm(deleteUser(name))}>Delete…</button>`
                : nothing
            }<button class="main" @click=${() => openForm(grant({ user: name }))}>Allow or deny…</button>
          </div>
          <h1>${permissions}</h1>
          <p>
            ${
              logins.length
                ? `Logs in with ${logins.join(' or ')}.`
                : 'Has no password and no token, and can log in only with a certificate or an identity provider.'
            }
            ${roles.length ? `Has the role${roles.length > 1 ? 's' : ''} ${names(roles)}.` : ''}
            ${refused ? html`<span class="t-warn">${count(refused, 'recent refusal')}.</span>` : nothing}
          </p>
        </section>
        ${securityNote(list.authorization)}${failure(user.error ?? rules.error)}
        ${part('Recent refusals', html`<a class="link" href=${`/audit${query({ user: name })}`}>Audit log</a>`, refusals())}
        ${part(
          'Permissions',
          html`<a class="link" href=${`/permissions${query({ tab: 'why', user: name })}`}>Why is this allowed?</a>`,
          list.total ? ruleTable(list) : none('No ACL applies to this user.'),
        )}
        <div class="cols even">
          ${part(
            'API tokens',
            opener('Create a token…', () => createToken(name)),
            data.tokens.length
              ? html`<table>
                  <thead>
                    <tr>
                      <th>Token</th>
                      <th>Expires</th>
                      <th><span class="hidden">Actions</span></th>
                    </tr>
                  </thead>
                  <tbody>
                    ${repeat(data.tokens, it => it.name, tokenRow)}
                  </tbody>
                </table>`
              : none('Programs can use a token in place of the password.'),
          )}
          ${part(
            'Roles',
            opener('Add a role…', () => addRole(name)),
            roles.length
              ? html`<table>
                  <thead>
                    <tr>
                      <th>Role</th>
                      <th><span class="hidden">Actions</span></th>
                    </tr>
                  </thead>
                  <tbody>
                    ${repeat(roles, it => it, roleRow)}
                  </tbody>
                </table>`
              : none('A role gives several users the same permissions.'),
          )}
        </div>`;
    },
  };
}
