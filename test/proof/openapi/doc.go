// Package openapi calls Prism and Gitea as tools, and converts GitHub's description. make
// openapi-proof runs it.
package openapi
