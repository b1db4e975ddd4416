// TCP and TLS.

"use strict";

const { net, tls } = require("#platform");
const { AuthFailed, IoError, ProtocolError } = require("../../generated/errors.js");
const { renewTls, splitAddress } = require("../settings.js");
const { lookup } = require("./names.js");

/** @import { Socket } from "node:net" */
/** @import { ConnectionOptions } from "node:tls" */

/**
 * The socket does not keep the process alive. While a call is open, the dispatcher's timer does.
 * @param {string} address
 * @param {import("../settings.js").Settings} settings
 * @param {() => void} onConnect
 */
function dial(address, settings, onConnect) {
  const target = { ...splitAddress(address), autoSelectFamily: true };
  if (!settings.tls) {
    return net
      .connect({ ...target, lookup }, onConnect)
      .setNoDelay()
      .unref();
  }
  renewTls(settings);
  const name = settings.tlsServerName ?? settings.tls.servername ?? target.host;
  /** @type {ConnectionOptions} */
  const options = {
    checkServerIdentity: (_, certificate) => tls.checkServerIdentity(name, certificate),
    lookup,
    ...settings.tls,
    ...target,
    servername: net.isIP(name) ? undefined : name,
  };
  return tls.connect(options, onConnect).setNoDelay().unref();
}

/**
 * @param {Socket} socket
 * @param {NodeJS.ErrnoException} cause
 */
function socketError(socket, cause) {
  if (/wrong version number|packet length too long/.test(cause.message)) {
    return new ProtocolError("this port does not use TLS", { cause });
  }
  if (socket instanceof tls.TLSSocket && (socket.authorizationError || cause.code?.startsWith("ERR_SSL_"))) {
    return new AuthFailed(`TLS: ${cause.message}`, { cause });
  }
  return new IoError(cause.message || String(cause.code), { cause });
}

/**
 * Whether nobody else can read the connection.
 * @param {Socket} socket
 */
function isPrivate(socket) {
  return socket instanceof tls.TLSSocket || /^(::1$|(::ffff:)?127\.)/.test(socket.remoteAddress ?? "");
}

exports.dial = dial;
exports.socketError = socketError;
exports.isPrivate = isPrivate;
