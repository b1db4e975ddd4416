// tsc must report exactly the lines that are marked.

import { Jobs } from "holdfast-client";
import { z } from "zod/mini";

const jobs = new Jobs();
const invoice = jobs.kind("invoice", { tries: 10 }, async (args: { order: number; to: string }) => args.order);
const Upload = z.object({ file: z.string(), pages: z._default(z.number(), 1) });
const upload = jobs.kind("upload", { args: Upload }, ({ file, pages }) => file.repeat(pages));
const declared = jobs.kind<{ order: number }, string>("declared");
const index = jobs.batch("index", { size: 10, args: Upload }, (batch) => batch[0]?.args.file.length);

const size: number = await (await invoice.send({ order: 17, to: "ann" })).result();
(await (await upload.send({ file: "a" }, { delay: size })).result()).toUpperCase();
await index.send({ file: "a" });
await invoice.send({ order: "17", to: "ann" }); // wrong
await invoice.send({ order: 17 }); // wrong
await invoice.send({ order: 17, to: "ann" }, { dely: 3 }); // wrong
await upload.send({ name: "a" }); // wrong
await index.send({ file: 1 }); // wrong
(await invoice.sent("id").result()).toUpperCase(); // wrong
declared.handle(({ order }) => order); // wrong
await jobs.invoice.send({ order: 17, to: "ann" }); // wrong
