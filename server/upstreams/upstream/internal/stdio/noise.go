package stdio

import (
	"fmt"
	"time"

	"golang.org/x/time/rate"

	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

const (
	// Any amount of non-message output from a process is skipped. These constants limit how fast it
	// is read and logged.
	noiseRate     = 8 << 20 // bytes per second
	noiseLineCost = 256     // extra bytes charged per line
	noiseLogBurst = 20      // burst of logged lines; then one per second
)

// A NoiseFilter handles output lines that are not messages or match no request, such as banners and
// logs written to standard output.
type NoiseFilter struct {
	log       *process.Log
	sanitize  func(string) string
	readLimit *rate.Limiter // limits reading, in bytes
	logLimit  *rate.Limiter // limits logged lines
	skipped   int           // lines omitted from the log
}

// NewNoiseFilter returns a filter that writes to log. sanitize makes a line safe to log.
func NewNoiseFilter(log *process.Log, sanitize func(string) string) *NoiseFilter {
	return &NoiseFilter{log: log, sanitize: sanitize, readLimit: rate.NewLimiter(noiseRate, 2*noiseRate), logLimit: rate.NewLimiter(1, noiseLogBurst)}
}

// Skip logs a line, subject to a rate limit. It sleeps if lines arrive too fast, which applies
// backpressure to the process.
func (s *NoiseFilter) Skip(line []byte) {
	switch {
	case !s.logLimit.Allow():
		s.skipped++
	case s.skipped > 0:
		s.log.Say(fmt.Sprintf("mcpraft: %d more lines on standard output were not MCP messages", s.skipped))
		s.skipped = 0
		fallthrough
	default:
		s.log.Quote("mcpraft: standard output line is not an MCP message, or responds to an unknown request: ", s.sanitize(string(line)))
	}
	time.Sleep(s.readLimit.ReserveN(time.Now(), min(len(line)+noiseLineCost, s.readLimit.Burst())).Delay())
}
