// @ts-check
/** The form of an action, over the page. The command changes with each input. */
import { html, nothing, render } from './view.js';
import { ApiError } from './api.js';
import { app, withLogin } from './state.js';
import { failure, isRefused } from './refusal.js';

/** @typedef {import('./state.js').Action} Action */
/** @typedef {import('./state.js').Field} Field */

/** @type {HTMLDialogElement | undefined} */ let dialog;
/** The action whose form is open. @type {Action | null} */ let shown = null;
/** @type {Record<string, string>} */ let values = {};
/** @type {unknown} */ let error = nothing;
let typed = '';
let isRunning = false;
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
    dialog.addEventListener('close', () => {
      // The event arrives later, possibly after the next form has opened.
      if (!dialog || dialog.open) return;
      if (app.action === shown) app.action = null;
      shown = null;
      // The form can contain a password.
      values = {};
      render(nothing, dialog);
      app.update();
    });
    document.body.append(dialog);
  }
  values = Object.fromEntries(shown.fields.map(field => [field.name, field.value ?? field.options?.[0] ?? '']));
  error = nothing;
  typed = '';
  isRunning = false;
  effect = nothing;
  draw();
  dialog.showModal();
  /** @type {HTMLElement | null} */ (dialog.querySelector('input, textarea, select'))?.focus();
  preview();
}

async function preview() {
  const action = shown;
  const request = ++previews;
  if (!action?.preview) return;
  /** @type {unknown} */ let result;
  try {
    result = await action.preview(values);
  } catch (cause) {
    result =
      cause instanceof ApiError && isRefused(cause)
        ? failure(cause)
        : html`<p class="t-warn">${cause instanceof Error ? cause.message : String(cause)}</p>`;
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
  error = nothing;
  draw();
  try {
    const result = (await action.submit(values)) ?? 'Done.';
    if (app.action === action) app.action = null;
    if (typeof result === 'string') app.notice = result;
    else showReceipt(result);
    app.update();
    await (app.page?.reload ?? app.page?.refresh)?.();
  } catch (cause) {
    const isUnknown = cause instanceof ApiError && (cause.status === 0 || cause.code === 'COMMIT_UNKNOWN');
    error =
      cause instanceof ApiError && isRefused(cause)
        ? failure(cause)
        : html`<p class="t-bad" role="alert">
            ${cause instanceof Error ? cause.message : String(cause)}${isUnknown ? ' Check the result before you try again.' : ''}
          </p>`;
    // The preview can show the same refusal.
    if (cause instanceof ApiError && isRefused(cause)) effect = nothing;
  }
  if (action === shown) isRunning = false;
  draw();
  app.update();
}

/**
 * Shows a result until the user closes it. Nothing of it stays in the page.
 * @param {import('./state.js').Receipt} receipt
 */
function showReceipt({ title, view }) {
  dialog?.close();
  const receipt = document.body.appendChild(document.createElement('dialog'));
  receipt.className = 'form';
  receipt.setAttribute('aria-label', title);
  receipt.addEventListener('close', () => receipt.remove());
  // A link or a button marked with `data-leaves` continues elsewhere.
  receipt.addEventListener(
    'click',
    event => {
      if (/** @type {Element} */ (event.target).closest('a, [data-leaves]')) receipt.close();
    },
    true,
  );
  render(
    html`<div class="receipt">
      <h2>${title}</h2>
      ${view()}
      <div class="buttons"><button class="main" data-leaves>Close</button></div>
    </div>`,
    receipt,
  );
  receipt.showModal();
}

const isReady = (/** @type {Action} */ action) =>
  !app.session?.readOnly && (!action.confirm || typed === action.confirm);

/** @param {Field} field */
function input(field) {
  const set = (/** @type {Event} */ event) => {
    values = { ...values, [field.name]: /** @type {HTMLInputElement} */ (event.target).value };
    draw();
    preview();
  };
  const hint = field.hint ? html`<small>${field.hint}</small>` : nothing;
  if (field.options) {
    return html`<label
      ><span>${field.label}</span
      ><select .value=${values[field.name]} @change=${set}>
        ${field.options.map(
          option => html`<option ?selected=${option === values[field.name]}>${option}</option>`,
        )}</select
      >${hint}</label
    >`;
  }
  if (field.type === 'area') {
    return html`<label class="whole"
      ><span>${field.label}</span
      ><textarea
        rows=${field.rows ?? 6}
        spellcheck="false"
        .value=${values[field.name]}
        ?required=${!field.optional}
        @input=${set}
      ></textarea
      >${hint}</label
    >`;
  }
  const list = field.suggestions?.length ? `suggestions-${field.name}` : '';
  return html`<label
      ><span>${field.label}</span
      ><input
        type=${field.type ?? 'text'}
        .value=${values[field.name]}
        ?required=${!field.optional}
        list=${list || nothing}
        autocomplete=${field.type === 'password' ? 'new-password' : 'off'}
        spellcheck="false"
        @input=${set}
      />${hint}</label
    >${
      list
        ? html`<datalist id=${list}>
            ${field.suggestions?.map(value => html`<option value=${value}></option>`)}
          </datalist>`
        : nothing
    }`;
}

function draw() {
  const action = shown;
  if (!action || !dialog) return;
  const command = withLogin(action.command(values));
  render(
    html`<form @submit=${submit}>
      <h2 id="action">${action.title}</h2>
      ${action.text ? html`<p class="dim">${action.text}</p>` : nothing}
      <div class="fields">${action.fields.map(field => (field.when?.(values) === false ? nothing : input(field)))}</div>
      <div class="effect">${effect}</div>
      ${
        action.confirm
          ? html`<label class="whole"
              ><span>Type <b>${action.confirm}</b> to confirm</span>
              <input
                .value=${typed}
                autocomplete="off"
                spellcheck="false"
                @input=${(/** @type {Event} */ event) => {
                  typed = /** @type {HTMLInputElement} */ (event.target).value;
                  draw();
                }}
            /></label>`
          : nothing
      }
      ${[command.dmq, command.curl].filter(Boolean).map(text => html`<pre class="command">${text}</pre>`)} ${error}
      ${
        app.session?.readOnly
          ? html`<p class="dim">This console is read-only. Give the command to a person with write access.</p>`
          : nothing
      }
      <div class="buttons">
        <button type="button" @click=${() => dialog?.close()}>Cancel</button>
        <button class=${action.confirm ? 'bad' : 'main'} ?disabled=${isRunning || !isReady(action)}>
          ${isRunning ? 'Working…' : action.button}
        </button>
      </div>
    </form>`,
    dialog,
  );
}
