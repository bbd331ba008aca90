package config

import "github.com/mcpraft/mcpraft/internal/text/notation"

// Durations and sizes use the same syntax as in flags and API requests.
type (
	Duration = notation.Duration
	Size     = notation.Size
)
