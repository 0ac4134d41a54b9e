// @ts-check
/** The view of a failed request. A refusal names the missing permission and the command that grants it. */
import { html, nothing } from './view.js';
import { capital } from './format.js';

/** @typedef {import('./api.js').ApiError} ApiError */

/**
 * Whether the cluster has refused a request because the user lacks a permission.
 * @param {ApiError | null | undefined} error
 */
export const isRefused = error => error?.code === 'PERMISSION_DENIED';

/** Shows the parts of a message that are in backticks as code. @param {string} text */
export const withCode = text => text.split('`').map((part, i) => (i % 2 ? html`<code>${part}</code>` : part));

/**
 * A message with a permission and its commands. A link can choose the name in the message. If that
 * name contains a backtick, it could pass for a command, so such a message does not match.
 */
const MISSING_PERMISSION = new RegExp(
  '^[^`]*you lack the permission for ([^`]+(?:`[^`]*`)?); ' +
    'an administrator can add it with ((?:a command such as )?`dmq [^`]+`(?: and `dmq [^`]+`)*)$',
);

/** Shows an error, or nothing. @param {ApiError | null | undefined} error */
export function failure(error) {
  if (!error) return nothing;
  if (!isRefused(error)) return html`<p class="t-bad" role="alert">${withCode(error.message)}</p>`;
  const [, permission, solution = ''] = MISSING_PERMISSION.exec(error.message) ?? [];
  if (!permission)
    return html`<div class="panel refusal" role="alert"><p>${withCode(capital(error.message))}.</p></div>`;
  const commands = solution.split('`').filter((_, i) => i % 2);
  return html`<div class="panel refusal" role="alert">
    <p><b>You lack the permission for ${withCode(permission)}.</b></p>
    <p class="dim">
      An administrator can grant it on the page Permissions, or with
      ${solution.startsWith('`') ? 'this command' : 'a command such as'}:
    </p>
    <pre class="command">${commands.join('\n')}</pre>
  </div>`;
}

/**
 * The whole content of a page that has no data: its title, and the error or "Loading…".
 * @param {string} title @param {ApiError | null | undefined} error
 */
export const withoutData = (title, error) =>
  html`<section class="answer">
      <h1>${title}</h1>
      ${error ? nothing : html`<p>Loading…</p>`}
    </section>
    ${failure(error)}`;
