package logstore

import (
	"runtime"
	"time"
)

// A countdown is a timeout that counts only time during which the process runs. Time spent stopped,
// or on a frozen machine, is not the disk's fault. The timeout is split into parts, and each part
// counts once no matter how late its timer fires.
//
// Time that the disk operation spends waiting for a processor is not the disk's fault either. Each
// part therefore starts at the back of the scheduler's queue, where a goroutine also waits after
// a blocking system call.
type countdown struct {
	began time.Time
	timer *time.Timer // for one part
	part  time.Duration
	parts int // parts remaining
}

const countdownParts = 10

func newCountdown(limit time.Duration) *countdown {
	part := limit / countdownParts
	return &countdown{began: time.Now(), timer: time.NewTimer(part), part: part, parts: countdownParts}
}

// expired must be called each time the timer fires. It reports whether the countdown has expired.
func (c *countdown) expired() bool {
	c.parts--
	runtime.Gosched()
	c.timer.Reset(c.part)
	return c.parts <= 0
}

// elapsed returns the time that has counted so far. It continues to grow after the countdown has expired.
func (c *countdown) elapsed() time.Duration { return time.Duration(countdownParts-c.parts) * c.part }
