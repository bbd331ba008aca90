package process

import (
	"context"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// orphansEvery is the interval between scans for orphans.
const orphansEvery = 5 * time.Second

// ReapOrphans reaps orphaned processes until ctx is done. It returns immediately unless this
// process is PID 1, as in a container. PID 1 inherits every orphan, and no other process can remove
// an orphan from the process table.
func ReapOrphans(ctx context.Context) {
	if os.Getpid() != 1 {
		return
	}
	tick := time.NewTicker(orphansEvery)
	defer tick.Stop()
	for o := make(orphans); ; {
		select {
		case <-tick.C:
			o = o.reap()
		case <-ctx.Done():
			return
		}
	}
}

// orphans maps the PIDs of the zombie children found in one scan to their start times.
type orphans map[int]uint64

// reap reaps the zombies that were already present in the previous scan and returns the new ones.
// It never reaps a child that this process started, because the code that started the child is
// already waiting for it.
func (o orphans) reap() orphans {
	next := make(orphans)
	dir, err := os.Open("/proc")
	if err != nil {
		return next
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(-1) // use partial results
	self := strconv.Itoa(os.Getpid())
	for _, name := range names {
		pid, err := strconv.Atoi(name)
		if err != nil {
			continue
		}
		fields := stat(name)
		if fields == nil || string(fields[statState]) != "Z" || string(fields[statParent]) != self {
			continue
		}
		began, _ := strconv.ParseUint(string(fields[statStarted]), 10, 64)
		if before, ok := o[pid]; ok && before == began {
			_, _ = unix.Wait4(pid, nil, unix.WNOHANG, nil)
		} else {
			next[pid] = began
		}
	}
	return next
}
