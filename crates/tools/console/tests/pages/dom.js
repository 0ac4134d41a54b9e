/** The part of the DOM that `view.js` uses, so that Node.js can render pages without a browser. */

const VOID = new Set(['br', 'hr', 'img', 'input', 'link', 'meta']);

class FakeNode {
  childNodes = [];
  parentNode = null;
  constructor(nodeType) {
    this.nodeType = nodeType;
  }
  get firstChild() {
    return this.childNodes[0] ?? null;
  }
  get nextSibling() {
    return this.parentNode?.childNodes[this.parentNode.childNodes.indexOf(this) + 1] ?? null;
  }
  get textContent() {
    return this.childNodes
      .filter(node => node.nodeType !== 8)
      .map(node => node.textContent)
      .join('');
  }
  remove() {
    if (!this.parentNode) return;
    this.parentNode.childNodes.splice(this.parentNode.childNodes.indexOf(this), 1);
    this.parentNode = null;
  }
  insert(nodes, at) {
    for (const value of nodes) {
      const node = typeof value === 'string' ? new FakeText(value) : value;
      // The place can move if the node was in the same parent.
      const next = at();
      node.remove();
      this.childNodes.splice(next ? this.childNodes.indexOf(next) : this.childNodes.length, 0, node);
      node.parentNode = this;
    }
  }
  append(...nodes) {
    this.insert(nodes, () => null);
  }
  before(...nodes) {
    this.parentNode.insert(nodes, () => this);
  }
  after(...nodes) {
    const next = this.nextSibling;
    this.parentNode.insert(nodes, () => next);
  }
  replaceChildren(...nodes) {
    for (const node of [...this.childNodes]) node.remove();
    this.append(...nodes);
  }
  clone() {
    const copy = this.copy();
    copy.append(...this.childNodes.map(node => node.clone()));
    return copy;
  }
  copy() {
    return new FakeNode(this.nodeType);
  }
  /** All elements below this node, in the order of the page. */
  *elements() {
    for (const node of this.childNodes) {
      if (node.nodeType === 1) yield node;
      yield* node.elements();
    }
  }
}

class FakeText extends FakeNode {
  constructor(data, nodeType = 3) {
    super(nodeType);
    this.data = data;
  }
  get textContent() {
    return this.data;
  }
  copy() {
    return new FakeText(this.data, this.nodeType);
  }
}

class FakeElement extends FakeNode {
  names = new Map();
  style = { cssText: '' };
  events = {};
  constructor(tag) {
    super(1);
    this.tag = tag;
  }
  get attributes() {
    return [...this.names].map(([name, value]) => ({ name, value }));
  }
  getAttribute(name) {
    return this.names.get(name) ?? null;
  }
  setAttribute(name, value) {
    if (name === 'style') throw new Error('the content security policy forbids the attribute `style`');
    this.names.set(name, value);
  }
  removeAttribute(name) {
    this.names.delete(name);
  }
  toggleAttribute(name, isSet) {
    if (isSet) this.names.set(name, '');
    else this.names.delete(name);
  }
  addEventListener(name, listener) {
    this.events[name] = listener;
  }
  copy() {
    const copy = new FakeElement(this.tag);
    copy.names = new Map(this.names);
    return copy;
  }
  set innerHTML(text) {
    this.content = new FakeNode(11);
    parse(String(text), this.content);
  }
}

function parse(text, root) {
  const open = [root];
  const pattern =
    /<!--([^]*?)-->|<\/([\w-]+)\s*>|<([\w-]+)((?:\s+[^\s=>/]+(?:=(?:"[^"]*"|'[^']*'|[^\s>]+))?)*)\s*(\/?)>|([^<]+)/gy;
  for (let match, end = 0; end < text.length; end = pattern.lastIndex) {
    match = pattern.exec(text);
    if (!match) throw new Error(`invalid HTML: ${text.slice(end, end + 80)}`);
    const [, comment, closed, tag, attributes, isClosed, data] = match;
    if (comment !== undefined) open.at(-1).append(new FakeText(comment, 8));
    else if (data !== undefined) open.at(-1).append(new FakeText(data));
    else if (closed) {
      const last = open.pop();
      if (last.tag !== closed) throw new Error(`</${closed}> closes <${last.tag}> in ${text.slice(0, 80)}`);
    } else {
      const element = new FakeElement(tag);
      for (const [, name, value = ''] of attributes.matchAll(/([^\s=]+)(?:=("[^"]*"|'[^']*'|[^\s]+))?/g))
        element.setAttribute(name, value.replace(/^["']|["']$/g, ''));
      open.at(-1).append(element);
      if (!isClosed && !VOID.has(tag)) open.push(element);
    }
  }
  if (open.length > 1) throw new Error(`<${open.at(-1).tag}> is not closed in ${text.slice(0, 80)}`);
}

/** Defines the global objects of a browser. Returns the element in which to render. */
export function install() {
  const document = {
    hidden: false,
    createElement: tag => new FakeElement(tag),
    createComment: data => new FakeText(data, 8),
    importNode: node => node.clone(),
    querySelector: () => null,
    createTreeWalker(root) {
      const nodes = (function* walk(node) {
        for (const child of node.childNodes) {
          if (child.nodeType !== 3) yield child;
          yield* walk(child);
        }
      })(root);
      return {
        currentNode: root,
        nextNode() {
          const { value } = nodes.next();
          if (value) this.currentNode = value;
          return value ?? null;
        },
      };
    },
  };
  Object.assign(globalThis, {
    document,
    location: { pathname: '/', host: 'localhost:8080', origin: 'http://localhost:8080' },
  });
  return new FakeElement('div');
}

/** The text of a page with single spaces. */
export const textOf = node => node.textContent.replace(/\s+/g, ' ').trim();
