package mcp

import "slices"

// levels holds the RFC 5424 log levels, least severe first.
var levels = []string{"debug", "info", "notice", "warning", "error", "critical", "alert", "emergency"}

// Severity returns the rank of a log level, from 1 for debug to 8 for emergency, or 0 for an
// unknown level.
func Severity(level string) int { return slices.Index(levels, level) + 1 }
