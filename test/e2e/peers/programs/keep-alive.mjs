// Preload this module to stop HTTP servers from closing idle connections. Node.js closes them after
// about 5 s. On a busy machine, it can close one with an unread request, and the gateway must then report
// that the outcome of the call is unknown.
import http from "node:http";

const listen = http.Server.prototype.listen;

/**
 * @this {http.Server}
 * @param {...any} args
 * @returns {http.Server}
 */
http.Server.prototype.listen = function (...args) {
  this.keepAliveTimeout = 0;
  return listen.apply(this, args);
};
