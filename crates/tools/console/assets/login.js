// @ts-check
/** The login. The console forwards the password and has no permissions of its own. */
import { html, nothing } from './view.js';
import { call } from './api.js';
import { app } from './state.js';

let error = '';
let isRunning = false;

/** @param {SubmitEvent} event */
async function submit(event) {
  event.preventDefault();
  const data = new FormData(/** @type {HTMLFormElement} */ (event.target));
  isRunning = true;
  error = '';
  app.update();
  try {
    await call('/api/v1/session', { method: 'POST', body: { user: data.get('user'), password: data.get('password') } });
    location.reload();
  } catch (failure) {
    error = failure instanceof Error ? failure.message : String(failure);
  }
  isRunning = false;
  app.update();
}

export const loginView = () =>
  html`<main class="login" id="main">
    <form class="panel" @submit=${submit}>
      <h1>Log in</h1>
      <p class="dim">Use your user name with your password or an API token.</p>
      <label
        ><span>User</span><input name="user" autocomplete="username" required autocapitalize="none" spellcheck="false"
      /></label>
      <label
        ><span>Password or API token</span
        ><input name="password" type="password" autocomplete="current-password" required
      /></label>
      ${error ? html`<p class="t-bad" role="alert">${error}</p>` : nothing}
      <button class="main" ?disabled=${isRunning}>Log in</button>
      <details>
        <summary>No user yet?</summary>
        <p class="dim">The administrator of the cluster creates one:</p>
        <pre class="command">
dmq user add ann
dmq allow ann admin</pre>
      </details>
    </form>
  </main>`;
