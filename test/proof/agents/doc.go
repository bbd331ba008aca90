// Package agents runs the examples of docs/guides/agents.md with the published frameworks and a scripted model.
// make agents-proof runs it.
package agents
