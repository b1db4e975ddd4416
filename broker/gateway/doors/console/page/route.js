// The address says what is shown, so that a view can be bookmarked and passed on: #/queue/mail?tab=leased
// An open message adds `message`, its id or key, and `in` if it is in another queue than that of the page.

export function here() {
  const [path, query] = location.hash.replace(/^#\/?/, "").split("?");
  const [page, ...rest] = path.split("/");
  const name = new URLSearchParams(`name=${rest.join("/")}`).get("name"); // decodes, and never throws
  return { page: page || "cluster", name, view: Object.fromEntries(new URLSearchParams(query)) };
}

export function address(page, name, view = {}) {
  const query = String(new URLSearchParams(Object.entries(view).filter(([, value]) => value)));
  return `#/${page}${name ? `/${encodeURIComponent(name)}` : ""}${query && `?${query}`}`;
}

/** This address with some parts of the view changed; lists begin again unless `after` is among them. */
export function varied(changes) {
  const { page, name, view } = here();
  return address(page, name, { ...view, after: "", message: "", in: "", ...changes });
}

export const go = (...where) => location.assign(address(...where));
export const vary = (changes) => location.replace(varied(changes));
export const refresh = () => dispatchEvent(new Event("refresh"));
