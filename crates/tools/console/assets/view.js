// @ts-check
/**
 * Renders templates: JavaScript strings with values. Only the values that differ from the last time
 * change the page. The exports have the meaning of the same names in lit-html.
 *
 * Values are always text or attributes, never markup. Only the constant strings of a template are
 * parsed as HTML, and the content security policy allows this for no other script.
 */

/** Removes an attribute, or shows nothing. */
export const nothing = Symbol('nothing');
/** @typedef {{strings: TemplateStringsArray, values: unknown[], isSvg: boolean}} Template */
/** @typedef {{keys: unknown[], items: Template[]}} KeyedList */
/** @typedef {{at: number, name?: string}} Hole The position of a value, and its attribute. */

/** @type {(strings: TemplateStringsArray, ...values: unknown[]) => Template} */
export const html = (strings, ...values) => ({ strings, values, isSvg: false });
/**
 * A template for the content of an `<svg>` element.
 * @type {(strings: TemplateStringsArray, ...values: unknown[]) => Template}
 */
export const svg = (strings, ...values) => ({ strings, values, isSvg: true });
/**
 * A list whose elements keep their identity when the order changes.
 * @template T @param {T[]} list @param {(item: T, index: number) => unknown} key
 * @param {(item: T, index: number) => Template} item @returns {KeyedList}
 */
export const repeat = (list, key, item) => ({ keys: list.map(key), items: list.map(item) });

/** @type {WeakMap<TemplateStringsArray, {element: HTMLTemplateElement, holes: Hole[]}>} */
const prepared = new WeakMap();
const SHOWN = 0x1 | 0x80; // NodeFilter.SHOW_ELEMENT | NodeFilter.SHOW_COMMENT

const factory = /** @type {any} */ (globalThis).trustedTypes;
/** Only this module can create trusted HTML. */
const policy = factory?.createPolicy('view', { createHTML: (/** @type {string} */ text) => text });
const trusted = (/** @type {string} */ text) => (policy ? policy.createHTML(text) : text);

const BLOCKS = 'aside|dd|details|dialog|div|dl|dt|footer|form|h[1-3]|header|li|main|nav|ol|p|section|summary|ul';
const TABLE_PARTS = 'table|tbody|td|th|thead|tr';
const BOXES = `${BLOCKS}|${TABLE_PARTS}|button|caption|option|select`;
const EDGES = new RegExp(`(?<=<(?:${BOXES})\\b[^>]*>) | (?=</(?:${BOXES})>)|(?<=</(?:${TABLE_PARTS})>) `, 'g');

/**
 * Removes the indentation of the source code. It would be visible with `white-space: pre-wrap`, and
 * would add two nodes to each cell of a table.
 * @param {string} text
 */
const withoutIndentation = text =>
  text.replace(/(<pre\b[^]*?<\/pre)|\s*\n\s*/g, (_, pre) => pre ?? ' ').replace(EDGES, '');

/** @param {Template} template */
function prepare({ strings, isSvg }) {
  const known = prepared.get(strings);
  if (known) return known;
  let text = '';
  /** @type {(string | undefined)[]} */ const names = [];
  strings.forEach((string, i) => {
    text += string;
    if (i === strings.length - 1) return;
    if (text.lastIndexOf('<') > text.lastIndexOf('>')) {
      const name = /([^\s"'<>=/]+)=$/.exec(text)?.[1];
      if (!name) throw new Error(`only name=\${value} is allowed in a tag: …${text.slice(-40)}`);
      names.push(name);
      text = `${text.slice(0, -name.length - 1)}data-hole${i}`;
    } else {
      names.push(undefined);
      text += `<!--hole${i}-->`;
    }
  });
  text = withoutIndentation(text);
  const element = document.createElement('template');
  element.innerHTML = trusted(isSvg ? `<svg>${text}</svg>` : text);
  const wrapper = isSvg ? element.content.firstChild : null;
  if (wrapper) element.content.replaceChildren(...wrapper.childNodes);
  /** @type {Hole[]} */ const holes = [];
  const walker = document.createTreeWalker(element.content, SHOWN);
  for (let at = 0; walker.nextNode(); at++) {
    const node = /** @type {any} */ (walker.currentNode);
    if (node.nodeType === 8) {
      if (node.data.startsWith('hole')) holes.push({ at });
      continue;
    }
    for (const { name } of [...node.attributes]) {
      if (!name.startsWith('data-hole')) continue;
      node.removeAttribute(name);
      holes.push({ at, name: names[Number(name.slice(9))] });
    }
  }
  const result = { element, holes };
  prepared.set(strings, result);
  return result;
}

/** The elements of a template in the page. */
class Instance {
  /** @param {Template} template */
  constructor(template) {
    const { element, holes } = prepare(template);
    this.strings = template.strings;
    const content = document.importNode(element.content, true);
    const walker = document.createTreeWalker(content, SHOWN);
    let at = -1;
    const nodes = holes.map(hole => {
      for (; at < hole.at; at++) walker.nextNode();
      return walker.currentNode;
    });
    this.setters = holes.map((hole, i) =>
      hole.name ? attribute(/** @type {Element} */ (nodes[i]), hole.name) : child(/** @type {Comment} */ (nodes[i])),
    );
    this.update(template);
    this.nodes = [...content.childNodes];
  }
  /** @param {Template} template */
  update(template) {
    this.setters.forEach((set, i) => set(template.values[i]));
  }
}

/**
 * Returns a function that sets an attribute, `.property`, `?boolean` or `@event`.
 * @param {Element} element
 * @param {string} name
 */
function attribute(element, name) {
  /** @type {unknown} */ let old = nothing;
  if (name[0] === '@') {
    element.addEventListener(name.slice(1), event => typeof old === 'function' && old(event));
    return (/** @type {unknown} */ value) => {
      old = value;
    };
  }
  return (/** @type {any} */ value) => {
    if (value === old) return;
    old = value;
    const target = /** @type {any} */ (element);
    if (name[0] === '.') target[name.slice(1)] = value;
    else if (name[0] === '?') element.toggleAttribute(name.slice(1), Boolean(value));
    // The content security policy forbids the attribute, but not the property.
    else if (name === 'style') target.style.cssText = value === nothing || value == null ? '' : value;
    else if (value === nothing || value == null) element.removeAttribute(name);
    else element.setAttribute(name, String(value));
  };
}

/** All nodes from one mark to another. @param {{start: Comment, end: Comment}} marks */
function between({ start, end }) {
  /** @type {ChildNode[]} */ const nodes = [start];
  for (let node = start.nextSibling; node && node !== end; node = node.nextSibling) nodes.push(node);
  return [...nodes, end];
}

/** Returns a function that shows a value before a comment. @param {Comment} end */
function child(end) {
  /** @type {unknown} */ let old = nothing;
  /** @type {Map<unknown, {start: Comment, set: (value: unknown) => void, end: Comment}>} */ let list = new Map();
  /** @type {Instance | undefined} */ let instance;
  const start = document.createComment('');
  end.before(start);
  const clear = () => {
    while (start.nextSibling !== end) start.nextSibling?.remove();
    list = new Map();
    instance = undefined;
  };
  return (/** @type {any} */ value) => {
    if (Array.isArray(value)) value = { keys: value.map((_, i) => i), items: value };
    if (value && typeof value === 'object' && 'strings' in value) {
      // A page can keep a large drawing, and then pass the same template again.
      if (value === old) return;
      old = value;
      if (instance?.strings === value.strings) return instance?.update(value);
      clear();
      instance = new Instance(value);
      end.before(...instance.nodes);
    } else if (value && typeof value === 'object' && 'keys' in value) {
      if (!list.size) clear();
      const next = new Map();
      const removed = new Set(list.keys());
      /** @type {Comment} */ let place = start;
      value.keys.forEach((/** @type {unknown} */ key, /** @type {number} */ i) => {
        let item = list.get(key);
        removed.delete(key);
        if (!item) {
          const first = document.createComment('');
          const last = document.createComment('');
          place.after(first, last);
          item = { start: first, end: last, set: child(last) };
        } else if (place.nextSibling !== item.start) place.after(...between(item));
        item.set(value.items[i]);
        next.set(key, item);
        place = item.end;
      });
      for (const key of removed) {
        const item = list.get(key);
        if (item) for (const node of between(item)) node.remove();
      }
      list = next;
    } else if (value !== old || instance || list.size) {
      const text = value === nothing || value == null || value === false ? '' : String(value);
      clear();
      if (text) end.before(text);
    }
    old = value;
  };
}

/** @type {WeakMap<Element, (value: unknown) => void>} */
const roots = new WeakMap();
/** Shows `template` in `element`. @param {unknown} template @param {Element} element */
export function render(template, element) {
  let set = roots.get(element);
  if (!set) {
    const end = document.createComment('');
    element.append(end);
    roots.set(element, (set = child(end)));
  }
  set(template);
}
