// Builds and updates the elements of this page and of the shop's page. Orders.Api.csproj embeds this file too.

const svgNamespace = "http://www.w3.org/2000/svg";
const svgTags = new Set(["svg", "polyline", "polygon", "rect"]);

export const byId = id => document.getElementById(id);

/**
 * Creates an element, such as "td.number". An object with attributes may precede the children. Strings become text
 * nodes, so payloads and names can never become markup. Attributes and children that are null or false are omitted.
 */
export function h(tag, ...children) {
  const [name, ...classes] = tag.split(".");
  const element = svgTags.has(name) ? document.createElementNS(svgNamespace, name) : document.createElement(name);
  const attributes = children[0]?.constructor === Object ? children.shift() : {};
  for (const [key, value] of Object.entries(attributes)) {
    if (key.startsWith("on")) {
      element[key] = value;
    } else if (isPresent(value)) {
      element.setAttribute(key, value === true ? "" : value);
    }
  }

  classes.forEach(className => element.classList.add(className));
  element.append(...nodesOf(children));
  return element;
}

/**
 * Sets the children of an element, and reuses those with the same tag and data-key. So a refresh keeps the focus, the
 * selected text and the open details, and a screen reader does not repeat unchanged text.
 */
export function render(parent, ...children) {
  const unused = Map.groupBy(parent.childNodes, identityOf);
  const nodes = [];
  for (const wanted of nodesOf(children)) {
    const existing = unused.get(identityOf(wanted))?.shift();
    if (existing) {
      update(existing, wanted);
    }
    nodes.push(existing ?? wanted);
  }

  // Removes first, so that the remaining nodes need not move. A node that moves loses the focus.
  for (const node of [...unused.values()].flat()) {
    node.remove();
  }

  for (const [index, node] of nodes.entries()) {
    const current = parent.childNodes.item(index);
    if (current !== node) {
      parent.insertBefore(node, current);
    }
  }
}

function update(node, wanted) {
  if (node instanceof Text) {
    if (node.data !== wanted.data) {
      node.data = wanted.data;
    }
    return;
  }

  for (const name of node.getAttributeNames()) {
    if (name !== "open" && !wanted.hasAttribute(name)) {
      node.removeAttribute(name);
    }
  }

  for (const { name, value } of wanted.attributes) {
    if (node.getAttribute(name) !== value) {
      node.setAttribute(name, value);
    }
  }

  node.onclick = wanted.onclick;
  node.onchange = wanted.onchange;
  node.oninput = wanted.oninput;
  render(node, ...wanted.childNodes);
}

function nodesOf(children) {
  return children
    .flat(Infinity)
    .filter(isPresent)
    .map(child => child instanceof Node ? child : new Text(child));
}

function identityOf(node) {
  return `${node.nodeName} ${node.dataset?.key}`;
}

function isPresent(value) {
  return value != null && value !== false;
}
