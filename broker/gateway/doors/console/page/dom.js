// Makes and updates elements. What users wrote only ever enters the page as text.

const SVG_TAGS = ["svg", "path"];
const LISTENERS = ["onclick", "onchange", "oninput", "onsubmit", "onpointermove", "onpointerleave"];

/** node("td", {class: "number"}, "7"). Children may be nested lists; false, 0 and the like are left out. */
export function node(tag, properties = {}, ...children) {
  const element = SVG_TAGS.includes(tag)
    ? document.createElementNS("http://www.w3.org/2000/svg", tag)
    : document.createElement(tag);
  for (const [name, value] of Object.entries(properties)) {
    if (LISTENERS.includes(name)) {
      element[name] = value;
    } else if (value !== undefined && value !== false) {
      element.setAttribute(name, value === true ? "" : value);
    }
  }
  element.append(...children.flat(Infinity).filter(Boolean));
  return element;
}

const identity = (one) => `${one.nodeName} ${one.dataset?.key ?? one.id}`;

function update(old, fresh) {
  if (old.nodeType === Node.TEXT_NODE) {
    if (old.data !== fresh.data) {
      old.data = fresh.data;
    }
    return;
  }
  for (const name of new Set([...old.getAttributeNames(), ...fresh.getAttributeNames()])) {
    if (!fresh.hasAttribute(name)) {
      old.removeAttribute(name);
    } else if (old.getAttribute(name) !== fresh.getAttribute(name)) {
      old.setAttribute(name, fresh.getAttribute(name));
    }
  }
  for (const name of LISTENERS) {
    old[name] = fresh[name];
  }
  const value = fresh.value;
  patch(old, [...fresh.childNodes]);
  if (old.matches("input:not([type=checkbox]), select") && old !== document.activeElement) {
    old.value = value;
  }
}

/**
 * Give `parent` these children, changing only what differs: focus, selection and a screen reader's place stay.
 * An element with a data-key never turns into one with another key, so a click cannot hit the wrong message.
 */
export function patch(parent, ...content) {
  const unused = [...parent.childNodes];
  const wanted = [...node("div", {}, content).childNodes].map((fresh) => {
    const at = unused.findIndex((old) => identity(old) === identity(fresh));
    if (at < 0) {
      return fresh;
    }
    const [old] = unused.splice(at, 1);
    update(old, fresh);
    return old;
  });
  for (const old of unused) {
    old.remove();
  }
  for (const [i, child] of wanted.entries()) {
    if (parent.childNodes[i] !== child) {
      parent.insertBefore(child, parent.childNodes[i] ?? null);
    }
  }
}

/** Let the browser save a file. */
export function download(name, content) {
  const href = URL.createObjectURL(new Blob([content], { type: "application/octet-stream" }));
  node("a", { href, download: name }).click();
  URL.revokeObjectURL(href);
}
