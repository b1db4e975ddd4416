// A web page that starts a job, shows its progress and its result, and can cancel it. Open the URL that it prints.

import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, serve } from "holdfast-client";

const reports = new Client().queue("reports");
await reports.ensure({ keepFinished: "1d" }); // The status and the result of each job are kept for a day.

async function writeReport(message) {
  const { pages } = message.json();
  for (let page = 1; page <= pages; page++) {
    message.setProgress(`page ${page} of ${pages}`);
    await sleep(500, undefined, { signal: message.signal }); // A cancel aborts the signal.
  }
  message.setResult(`Your report has ${pages} pages.`);
}

const START = `<form method="post"><button>Write a report</button></form>`;
const JOB = `<p id="status"></p><button id="cancel">Cancel</button> <a href="/">Back</a><script type="module">
  const cancel = document.querySelector("#cancel");
  cancel.onclick = () => fetch(location.href, { method: "DELETE" });
  while (!cancel.disabled) {
    const { state, text } = await (await fetch(location.pathname + "/status")).json();
    document.querySelector("#status").textContent = text ? state + ": " + text : state;
    cancel.disabled = !["waiting", "running", "retrying"].includes(state);
  }
</script>`;

// A real application must also check that the job belongs to the user.
async function respond(request, response) {
  const [, id, action] = request.url.split("/");
  if (request.method === "POST") {
    const sent = await reports.sendJson({ pages: 10 });
    response.writeHead(303, { location: `/${sent.id}` }).end();
  } else if (request.method === "DELETE") {
    response.end(String(await reports.cancel({ id, includeReady: true, revoke: true })));
  } else if (action === "status") {
    const job = await reports.wait({ id, timeout: "1s" }); // It returns as soon as the job ends.
    response.end(JSON.stringify({ state: job.state, text: job.result.toString() || job.progress }));
  } else {
    response.writeHead(200, { "content-type": "text/html" }).end(id ? JOB : START);
  }
}

const server = createServer((request, response) => {
  respond(request, response).catch((error) => response.writeHead(500).end(error.name));
});
server.listen(process.env.PORT ?? 8080, "127.0.0.1", () => console.log(`http://127.0.0.1:${server.address().port}`));
await serve([reports.work(writeReport, { concurrency: 4 })]); // until SIGTERM or Ctrl-C
server.close();
server.closeAllConnections();
