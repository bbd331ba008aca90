// Package guardrails serves the admin operations on guardrail tests, their status and taints.
// Package kinds stores the guardrails themselves. Start with [Handlers.Routes].
package guardrails
