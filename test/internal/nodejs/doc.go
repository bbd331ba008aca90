// Package nodejs runs the Node.js programs of test/e2e/peers/programs and test/e2e/browser/scripts: the official clients and
// servers, the conformance suite, and the scripts that drive Chromium.
package nodejs
