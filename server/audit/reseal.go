package audit

import (
	"path/filepath"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/trail"
)

// Measure calls trail.Measure for every chain and copy on this node.
func (l *Log) Measure(tally func(sealed []byte, bytes int64)) {
	names, _ := trail.Chains(l.dir) // Reseal reports the error
	for _, name := range names {
		trail.Measure(filepath.Join(l.dir, name), tally)
	}
}

// Reseal rewrites the data in all chains and copies that is not stored the way new events would be.
// After each segment it calls did, with no locks held, with the number of bytes examined and
// written. An error from did stops Reseal.
func (l *Log) Reseal(did func(examined, written int64) error) error {
	names, err := trail.Chains(l.dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := l.resealChain(name, did); err != nil && fault.Of(err) != fault.Conflict { // skip chains of another cluster
			return err
		}
	}
	return nil
}

func (l *Log) resealChain(name string, did func(examined, written int64) error) error {
	use := l.withWaiting
	if node, _ := ParseChain(name); node == l.c.Self {
		use = l.withLocalChain
	}
	for after := ""; ; {
		var step trail.Resealed
		if err := use(name, func(w *trail.Writer) (err error) { step, err = w.Reseal(after); return err }); err != nil {
			return err
		}
		if err := did(step.Examined, step.Written); err != nil || step.Segment == "" {
			return err
		}
		after = step.Segment
	}
}
