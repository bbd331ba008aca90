package process

import (
	"context"
	"fmt"
	"math"
	"runtime"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/wait"
)

// A task is a process or a thread. The node and its children share each limit on tasks, and a Go program crashes
// if it cannot create a thread.
const (
	assumedTasks  = 16 // for a server that has not been measured
	launcherTasks = 6  // a child has at most about this many while the sandbox's launcher runs
	minTaskShare  = 32 // no child with fewer tasks is oversized

	minTaskMargin = 32
	maxTaskMargin = 1024

	// spareThreads is the number of threads that can be in system calls without a new thread, in addition to
	// those that run goroutines.
	spareThreads = 32

	// fastestLeak is the number of tasks per second that a node can follow.
	fastestLeak     = 10_000
	minTaskInterval = 20 * time.Millisecond

	// shortagePatience is how long tasks must be short before a child of usual size is killed. The tasks of a killed
	// child take a moment to disappear.
	shortagePatience = time.Second
)

// A taskLimit is the limit on tasks that has the least room, at the time of a sample.
type taskLimit struct {
	limit    int64 // 0 if there is none
	used     int64
	children int64 // the part of used that children have
	machine  int64 // tasks on the whole machine
}

// readTaskLimit returns the tightest limit of the cgroups, the user and the machine.
func (r *Runner) readTaskLimit(table *processTable, children int64) taskLimit {
	tightest := taskLimit{children: children, machine: tasksOfMachine()}
	consider := func(used, limit int64) {
		if limit > 0 && limit-used < tightest.free() {
			tightest.used = used
			tightest.limit = limit
		}
	}
	consider(tightest.machine, machineTaskLimit())
	consider(table.tasksOfUser(), userTaskLimit())
	if r.c.GroupTasks != nil {
		consider(r.c.GroupTasks())
	}
	return tightest
}

// readTaskLimitNow is like readTaskLimit for a Runner without children.
func (r *Runner) readTaskLimitNow() taskLimit {
	table := newProcessTable()
	table.refresh()
	return r.readTaskLimit(table, 0)
}

func (l taskLimit) free() int64 {
	if l.limit == 0 {
		return math.MaxInt32
	}
	return l.limit - l.used
}

// margin returns the number of tasks that remain free for the node, and for running children that grow.
func (l taskLimit) margin() int64 { return min(max(l.limit/8, minTaskMargin), maxTaskMargin) }

// budget returns the number of tasks that the children can have together.
func (l taskLimit) budget() int64 { return l.children + l.free() - l.margin() }

// share returns the number of tasks above which one of n children is oversized: twice an equal share, but at most
// half of the budget.
func (l taskLimit) share(n int) int64 {
	equal := l.budget() / int64(n+1)
	return max(min(2*equal, l.budget()/2), minTaskShare)
}

// evictOverTaskShare kills and returns the child with the most tasks if it is oversized.
func (r *Runner) evictOverTaskShare(children []consumer) *Process {
	limit := r.currentTaskLimit()
	largest := withMostTasks(children)
	if largest.tasks <= limit.share(len(children)) {
		return nil
	}
	largest.evictForTasks(limit)
	return largest.Process
}

func (c consumer) evictForTasks(limit taskLimit) {
	c.evict(OverTasks, fmt.Sprintf("it had the most processes and threads, %d, when the node had nearly reached its limit of %d", c.tasks, limit.limit))
}

func (r *Runner) currentTaskLimit() taskLimit {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.taskLimit
}

// protectTasks kills an oversized child as soon as the margin is touched. If half of the margin stays in use, it
// kills the largest child. r.sampling must be held.
func (r *Runner) protectTasks(children []consumer, limit taskLimit) {
	short := limit.free() < limit.margin()
	childrenMatter := len(children) > 0 && limit.children >= limit.limit/10
	if !short || !childrenMatter || r.evictOverTaskShare(children) != nil || limit.free() >= limit.margin()/2 {
		r.tasksShortSince = time.Time{}
		return
	}
	if r.tasksShortSince.IsZero() {
		r.tasksShortSince = time.Now()
	}
	if time.Since(r.tasksShortSince) >= shortagePatience {
		withMostTasks(children).evictForTasks(limit)
		r.tasksShortSince = time.Time{}
	}
}

// awaitSample waits for the time pause. It returns early if new tasks on the machine could be a leak that would
// reach the limit before then.
func (r *Runner) awaitSample(ctx context.Context, pause time.Duration) error {
	limit := r.currentTaskLimit()
	interval := max(time.Duration(limit.free())*time.Second/fastestLeak, minTaskInterval)
	if !r.hasStarted.Load() {
		interval = pause
	}
	noticeable := max((limit.free()-limit.margin())/2, minTaskMargin/4)
	for ; pause > interval; pause -= interval {
		if err := wait.Sleep(ctx, interval); err != nil {
			return err
		}
		if tasksOfMachine()-limit.machine >= noticeable {
			return nil
		}
	}
	return wait.Sleep(ctx, pause)
}

// createSpareThreads makes the Go runtime create the threads that this process needs under load, before a child can
// take their place. The runtime retains idle threads, so a leak that outruns the samples cannot crash the node.
func createSpareThreads(limit taskLimit) {
	if limit.limit == 0 {
		return
	}
	count := min(int64(runtime.GOMAXPROCS(0)+spareThreads), limit.free()/4)
	var locked, done sync.WaitGroup
	release := make(chan struct{})
	for range count {
		locked.Add(1)
		done.Go(func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			locked.Done()
			<-release
		})
	}
	locked.Wait()
	close(release)
	done.Wait()
}
