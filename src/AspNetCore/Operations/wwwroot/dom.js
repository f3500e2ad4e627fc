const svgTags = new Set(["svg", "polyline", "polygon"]);

/** Creates an element, such as "td.number". Children become text nodes, so payloads and names can never become markup. */
export function h(tag, ...children) {
  const [name, ...classes] = tag.split(".");
  const element = svgTags.has(name) ? document.createElementNS("http://www.w3.org/2000/svg", name) : document.createElement(name);
  if (classes.length > 0) element.setAttribute("class", classes.join(" "));
  for (const [key, value] of Object.entries(children[0]?.constructor === Object ? children.shift() : {})) {
    if (key.startsWith("on")) element[key] = value;
    else if (value !== false && value != null) element.setAttribute(key, value === true ? "" : value);
  }
  element.append(...present(children));
  return element;
}

/** Changes only what differs, so that a refresh keeps the focus, the selected text and the open details. */
export function render(parent, ...children) {
  const wanted = present(children).map(child => child instanceof Node ? child : document.createTextNode(child));
  while (parent.childNodes.length > wanted.length) parent.lastChild.remove();
  wanted.forEach((node, index) => {
    const old = parent.childNodes[index];
    if (!old) parent.append(node);
    else if (old.nodeName !== node.nodeName || old.dataset?.key !== node.dataset?.key) old.replaceWith(node);
    else if (old.nodeType === Node.TEXT_NODE) {
      if (old.data !== node.data) old.data = node.data;
    } else {
      for (const name of old.getAttributeNames()) if (name !== "open" && !node.hasAttribute(name)) old.removeAttribute(name);
      for (const { name, value } of node.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
      [old.onclick, old.onchange] = [node.onclick, node.onchange];
      render(old, ...node.childNodes);
    }
  });
}

function present(children) {
  return children.flat(Infinity).filter(child => child != null && child !== false);
}

/** Creates a table. A column is a title, with "#" in front for numbers. A row has a key and its cells. */
export function table(columns, rows, empty) {
  const [titles, kinds] = [columns.map(title => title.replace("#", "")), columns.map(title => title[0] === "#" ? ".number" : "")];
  return rows.length === 0 ? empty && h("p.card.empty", empty) : h("div.card", h("table",
    h("thead", h("tr", titles.map((title, i) => h(`th${kinds[i]}`, { scope: "col" }, title)))),
    h("tbody", rows.map(([key, ...cells]) => h("tr", { "data-key": key },
      cells.map((cell, i) => h(`td${kinds[i]}`, { "data-title": titles[i] }, cell)))))));
}

export const badge = (tone, text) => h(`span.badge.${tone}`, text);

/** Creates a button. The subject tells screen readers which of several equal buttons this is. */
export const button = (text, onclick, { tone = "plain", subject } = {}) =>
  h(`button.${tone}`, { type: "button", onclick, "aria-label": subject && `${text} ${subject}` }, text);

export const linkTo = (view, parameters = {}) =>
  `#${view}?${new URLSearchParams(Object.entries(parameters).filter(([, value]) => value))}`;

let noticeTimer;

/** Shows the outcome of an action. An error stays longer. */
export function notify(text, isError = false) {
  const notice = document.getElementById("notice");
  [notice.textContent, notice.className] = [text, isError ? "bad" : "good"];
  clearTimeout(noticeTimer);
  noticeTimer = setTimeout(() => { notice.textContent = ""; }, isError ? 20_000 : 6_000);
}
