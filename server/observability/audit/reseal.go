package audit

import (
	"path/filepath"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// Measure calls auditstore.Measure for every chain and copy on this node.
func (l *Log) Measure(tally func(sealed []byte, bytes int64)) {
	names, _ := auditstore.Chains(l.dir) // Reseal reports the error
	for _, name := range names {
		auditstore.Measure(filepath.Join(l.dir, name), tally)
	}
}

// Reseal rewrites the data in all chains and copies that is not stored the way new events would be.
// After each segment it calls did, with no locks held, with the number of bytes examined and
// written. An error from did stops Reseal.
func (l *Log) Reseal(did func(examined, written int64) error) error {
	if err := l.resealRunning(did); err != nil {
		return err
	}
	names, err := auditstore.Chains(l.dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := l.resealChain(name, did); err != nil {
			return err
		}
	}
	return nil
}

func (l *Log) resealChain(name string, did func(examined, written int64) error) error {
	for after := ""; ; {
		step, err := l.resealStep(name, after)
		if err != nil {
			return err
		}
		if err := did(step.Examined, step.Written); err != nil || step.Segment == "" {
			return err
		}
		after = step.Segment
	}
}

// resealStep reseals the next segment of a chain. That includes a chain of another cluster, which this
// node cannot open, but which can be sealed with a data key that this node is about to drop.
func (l *Log) resealStep(name, after string) (step auditstore.Resealed, err error) {
	if l.node.Status().ClusterID.IsZero() { // every chain would seem to be of another cluster
		return step, errNoCluster
	}
	use, lock := l.withLocalChain, &l.oldChainsMu
	if node, _ := ParseChain(name); node != l.c.Self {
		use, lock = l.withWaiting, &l.copies.of(name).mu
	}
	opened := false
	err = use(name, func(w *auditstore.Writer) (err error) {
		opened = true
		step, err = w.Reseal(after)
		return err
	})
	if opened || err != nil && fault.Of(err) != fault.Conflict {
		return step, err
	}
	lock.Lock()
	defer lock.Unlock()
	return l.c.Disk.Reseal(filepath.Join(l.dir, name), after)
}
