// Package browser tests the console in Chromium. It needs the packages of test/console. make console
// runs it.
package browser
