// The public interface. Its types and documentation are in ../types.

"use strict";

const { Client } = require("./client.js");
const { HandlersAbandoned, HoldfastError } = require("./error.js");
const { Jobs } = require("./kinds/jobs.js");
const { JobFailed } = require("./kinds/kind.js");
const { serve } = require("./serve.js");
const { Later, Reject, Retry } = require("./verdict.js");

// Node.js finds the names for `import` by reading this literal, so it may hold only names and spread requires.
module.exports = {
  ...require("../generated/enums.js"),
  ...require("../generated/errors.js"),
  Client,
  HandlersAbandoned,
  HoldfastError,
  JobFailed,
  Jobs,
  Later,
  Reject,
  Retry,
  serve,
};
