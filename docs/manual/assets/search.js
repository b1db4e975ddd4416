// What people type, and the manual's words for it.
const SYNONYMS = [
  [/\b(fan[ -]?in|workflows?)\b/gi, "bundles"],
  [/\bcorrupt(ed|ion)?\b/gi, "damaged disks"],
  [/\bdlq\b(?!:)/gi, "dead letters"],
  [/\bdowngrade\b/gi, "upgrade roll back"],
  [/\bexactly[ -]once\b/gi, "idempotency"],
  [/\bhigh availability\b/gi, "failover"],
  [/\bnoleader\b/gi, "no leader"],
  [/\bpoison( (message|pill|job)s?)?\b/gi, "suspects"],
  [/\bpub[ /-]?sub\b/gi, "topics"],
  [/\bquorum\b/gi, "majority"],
  [/\bs3\b/gi, "object storage"],
];

// Each word of a query is a prefix, so "on" would find every heading with "one" or "only".
const FILLERS = /(?<=^| )(a|an|do|for|from|how|i|in|is|my|of|on|the|to|with) +(?=\S)/gi;

function rewriteQuery(query) {
  return SYNONYMS.reduce((text, [typed, words]) => text.replace(typed, words), query).replace(FILLERS, "");
}

// Adapts the theme's search, which is its only worker.
window.Worker = class extends Worker {
  // A page that was opened from a file may not load a worker from another file.
  constructor() {
    super(URL.createObjectURL(new Blob([window.searchWorkerSource])));
  }

  postMessage(message) {
    super.postMessage(typeof message.data === "string" ? { ...message, data: rewriteQuery(message.data) } : message);
  }
};
