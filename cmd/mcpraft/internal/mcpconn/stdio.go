package mcpconn

import "time"

const (
	ExitGrace = 2 * time.Second // time for a command to exit after stdin closes
	MaxStderr = 4 << 10         // bytes of its stderr to retain
)
