// Package browser tests the console in Chromium. It needs the packages of test/e2e/browser/scripts. make console
// runs it.
package browser
