// Adapts the theme's search, which is its only worker.
window.Worker = class extends Worker {
  // A page that was opened from a file may not load a worker from another file.
  constructor() {
    super(URL.createObjectURL(new Blob([window.searchWorkerSource])));
  }

  // Each word of a query is a prefix, so "on" would find every heading with "one" or "only".
  postMessage(message) {
    const fillers = /(?<=^| )(a|an|do|for|from|how|i|in|is|my|of|on|the|to|with) +(?=\S)/gi;
    super.postMessage(
      typeof message.data === "string" ? { ...message, data: message.data.replace(fillers, "") } : message,
    );
  }
};
