// Package packages runs published npm and PyPI servers on three nodes from mcpraft init, and measures
// their cost. make packages-proof runs it.
package packages
