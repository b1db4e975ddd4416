// The public interface. Its types and documentation are in ../types.

"use strict";

const { Client } = require("./client.js");
const { HoldfastError } = require("./error.js");
const { Later, Reject, Retry } = require("./verdict.js");

// Node.js finds the names for `import` by reading this literal, so it may hold only names and spread requires.
module.exports = {
  ...require("../generated/enums.js"),
  ...require("../generated/errors.js"),
  Client,
  HoldfastError,
  Later,
  Reject,
  Retry,
};
