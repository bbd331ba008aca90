package condition

import (
	"regexp"
	"strings"
	"time"
)

// Limits on one evaluation of a condition.
const (
	maxValues = 250_000   // in the arguments that the condition reads, at any depth
	maxSteps  = 5_000_000 // also bounds the memory that a condition can allocate
	timeout   = 5 * time.Second

	bytesPerStep  = 16   // of a string that a function can copy
	stepsPerClock = 1024 // between two readings of the clock
)

// A budget tracks the work of one evaluation. The zero value is ready for use.
type budget struct {
	steps, unclocked int
	deadline         time.Time // zero until the clock is first read
	exceeded         error     // once set, every operator fails
}

// spend counts steps, and returns an error if the evaluation has exceeded a limit.
func (b *budget) spend(steps int) error {
	if b.steps += steps; b.steps > maxSteps && b.exceeded == nil {
		b.exceeded = errorf("the arguments are too large for the condition, which is limited to %d steps", maxSteps)
	}
	return b.elapse(steps)
}

// elapse is like spend, for work that allocates nothing and that only the deadline limits.
func (b *budget) elapse(steps int) error {
	if b.unclocked += steps; b.unclocked < stepsPerClock || b.exceeded != nil {
		return b.exceeded
	}
	b.unclocked = 0
	if now := time.Now(); b.deadline.IsZero() {
		b.deadline = now.Add(timeout)
	} else if now.After(b.deadline) {
		b.exceeded = errorf("the arguments are too large for the condition, which is limited to %v", timeout)
	}
	return b.exceeded
}

// maxUninterrupted is the length in bytes up to which a match cannot be interrupted.
const maxUninterrupted = 32 << 10

// match reports whether re matches s. The result is meaningless if b is exceeded afterward.
func (b *budget) match(re *regexp.Regexp, s string) bool {
	if len(s) <= maxUninterrupted {
		return re.MatchString(s)
	}
	return re.MatchReader(&budgetReader{strings.NewReader(s), b})
}

// A budgetReader ends early if its budget is exceeded.
type budgetReader struct {
	text *strings.Reader
	*budget
}

func (r *budgetReader) ReadRune() (rune, int, error) {
	if err := r.elapse(1); err != nil {
		return 0, 0, err
	}
	return r.text.ReadRune()
}
