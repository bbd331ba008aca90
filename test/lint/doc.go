// Package lint has the script of make lint, and the settings of ESLint and Ruff. The settings of
// golangci-lint are in .golangci.yml, where editors find them.
package lint
