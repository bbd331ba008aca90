// Package packages runs published npm and PyPI servers on three nodes from mcpraft init. make packages-proof
// compares them with plain npx and uvx, and measures their cost. make homes-proof replaces and destroys the
// nodes that have their data.
package packages
