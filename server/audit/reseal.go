package audit

import (
	"errors"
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
		if err := l.resealChain(name, did); err != nil && fault.Of(err) != fault.Conflict { // its segments belong to several chains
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
	if found, _ := trail.Find(filepath.Join(l.dir, name)); len(found) == 1 { // use reports errors
		switch own, of := l.c.Node.Status().ClusterID, found[0].Chain.Cluster; {
		case own.IsZero():
			return errNoCluster
		case of != own && !of.IsZero():
			use = func(_ string, f func(*trail.Writer) error) error {
				return l.withForeignChain(found[0].Dir, found[0].Chain, f)
			}
		}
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

// withForeignChain calls f with a chain of another cluster. Such a chain can be sealed with a data key
// that this node is about to drop. It can also need keys that this node never had, so only I/O errors
// are returned.
func (l *Log) withForeignChain(dir string, chain trail.Chain, f func(*trail.Writer) error) error {
	l.oldChainsMu.Lock()
	defer l.oldChainsMu.Unlock()
	w, err := l.c.Disk.Open(dir, chain)
	if err == nil {
		err = errors.Join(f(w), w.Close())
	}
	if _, unreadable := errors.AsType[*fault.Error](err); unreadable {
		return nil
	}
	return err
}
