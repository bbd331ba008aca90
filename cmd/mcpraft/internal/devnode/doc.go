// Package devnode holds the conventions that mcpraft dev shares with the nodes it starts:
// environment variables, the link to the front port and the log format. A node calls Link and
// PassedVariables.
package devnode
