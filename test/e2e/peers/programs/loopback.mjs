// Makes a program that listens on all addresses listen only on loopback: node --import ./loopback.mjs
import net from "node:net";

const listen = net.Server.prototype.listen;

/**
 * @this {net.Server}
 * @param {number} port
 * @param {...any} rest
 */
net.Server.prototype.listen = function (port, ...rest) {
  return listen.call(this, port, "127.0.0.1", ...rest.filter((arg) => typeof arg === "function"));
};
