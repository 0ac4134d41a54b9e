// @ts-check
/** The form of an action, over the page. The command changes with each input. */
import { html, nothing, render } from './view.js';
import { ApiError } from './api.js';
import { app, withLogin } from './state.js';

/** @typedef {import('./state.js').Action} Action */
/** @typedef {import('./state.js').Field} Field */

/** @type {HTMLDialogElement | undefined} */ let dialog;
/** The action whose form is open. @type {Action | null} */ let shown = null;
/** @type {Record<string, string>} */ let values = {};
let error = '', typed = '', isRunning = false;
/** The effect of the current values. @type {unknown} */ let effect = nothing;
let previews = 0;

/** Opens or closes the form, depending on the current action. */
export function showAction() {
  if (app.action === shown) return;
  shown = app.action;
  if (!shown) return void dialog?.close();
  if (!dialog) {
    dialog = document.createElement('dialog');
    dialog.className = 'form';
    dialog.setAttribute('aria-labelledby', 'action');
    // `Esc` closes the form and changes nothing.
    dialog.addEventListener('close', () => { app.action = null; shown = null; app.update(); });
    document.body.append(dialog);
  }
  values = Object.fromEntries(shown.fields.map(field => [field.name, field.value ?? field.options?.[0] ?? '']));
  error = typed = '';
  isRunning = false;
  effect = nothing;
  draw();
  dialog.showModal();
  /** @type {HTMLElement | null} */ (dialog.querySelector('input, textarea, select'))?.focus();
  preview();
}

async function preview() {
  const action = shown, request = ++previews;
  if (!action?.preview) return;
  /** @type {unknown} */ let result;
  try {
    result = await action.preview(values);
  } catch (failure) {
    result = html`<p class="t-warn">${failure instanceof Error ? failure.message : String(failure)}</p>`;
  }
  // The values may have changed in the meantime.
  if (action !== shown || request !== previews) return;
  effect = result;
  draw();
}

/** @param {Event} event */
async function submit(event) {
  event.preventDefault();
  const action = shown;
  if (!action || isRunning || !isReady(action)) return;
  isRunning = true;
  error = '';
  draw();
  try {
    app.notice = (await action.submit(values)) ?? 'Done.';
    app.action = null;
    await (app.page?.reload ?? app.page?.refresh)?.();
  } catch (failure) {
    const isUnknown = failure instanceof ApiError && (failure.status === 0 || failure.code === 'COMMIT_UNKNOWN');
    error = `${failure instanceof Error ? failure.message : failure}${isUnknown ? ' Check the result before you try again.' : ''}`;
  }
  isRunning = false;
  draw();
  app.update();
}

const isReady = (/** @type {Action} */ action) => !app.session?.readOnly && (!action.confirm || typed === action.confirm);

/** @param {Field} field */
function input(field) {
  const set = (/** @type {Event} */ event) => {
    values = { ...values, [field.name]: /** @type {HTMLInputElement} */ (event.target).value };
    draw();
    preview();
  };
  const hint = field.hint ? html`<small>${field.hint}</small>` : nothing;
  if (field.options) {
    return html`<label><span>${field.label}</span><select .value=${values[field.name]} @change=${set}>${field.options.map(option =>
      html`<option ?selected=${option === values[field.name]}>${option}</option>`)}</select>${hint}</label>`;
  }
  if (field.type === 'area') {
    return html`<label class="whole"><span>${field.label}</span><textarea rows=${field.rows ?? 6} spellcheck="false" .value=${values[field.name]} ?required=${!field.optional} @input=${set}></textarea>${hint}</label>`;
  }
  return html`<label><span>${field.label}</span><input type=${field.type ?? 'text'} .value=${values[field.name]} ?required=${!field.optional} autocomplete="off" spellcheck="false" @input=${set}>${hint}</label>`;
}

function draw() {
  const action = shown;
  if (!action || !dialog) return;
  const command = withLogin(action.command(values));
  render(html`<form @submit=${submit}><h2 id="action">${action.title}</h2>
    ${action.text ? html`<p class="dim">${action.text}</p>` : nothing}
    <div class="fields">${action.fields.map(input)}</div>
    <div class="effect">${effect}</div>
    ${action.confirm ? html`<label class="whole"><span>Type <b>${action.confirm}</b> to confirm</span>
      <input .value=${typed} autocomplete="off" spellcheck="false" @input=${(/** @type {Event} */ event) => { typed = /** @type {HTMLInputElement} */ (event.target).value; draw(); }}></label>` : nothing}
    ${[command.dmq, command.curl].filter(Boolean).map(text => html`<pre class="command">${text}</pre>`)}
    <p class="t-bad" role="alert">${error}</p>
    ${app.session?.readOnly ? html`<p class="dim">This console is read-only. Give the command to a person with write access.</p>` : nothing}
    <div class="buttons"><button type="button" @click=${() => dialog?.close()}>Cancel</button>
      <button class=${action.confirm ? 'bad' : 'main'} ?disabled=${isRunning || !isReady(action)}>${isRunning ? 'Working…' : action.button}</button></div></form>`, dialog);
}
