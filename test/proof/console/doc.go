// Package console runs the console scripts that take minutes. make console-states, make
// console-screenshots and make bench-console each select one.
package console
