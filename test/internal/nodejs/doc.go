// Package nodejs runs the Node.js programs of test/peers and test/console: the official clients and
// servers, the conformance suite, and the scripts that drive Chromium.
package nodejs
