package openapi

import (
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

// MaxMemory limits the memory of a conversion in the CLI. The margin to 1 GiB covers the rest of the
// process, and the growth between two samples.
const MaxMemory = 896 << 20

// LimitMemory calls abort from another goroutine if the process grows by more than limit bytes before
// stop is called. abort must end the process: the parser cannot be interrupted, and can need 500
// times the size of a file.
func LimitMemory(limit int64, abort func(error)) (stop func()) {
	start, previous := memoryInUse(), debug.SetMemoryLimit(-1)
	debug.SetMemoryLimit(min(previous, start+limit/4*3)) // so that garbage does not reach the limit
	var watcher sync.WaitGroup
	stopped := make(chan struct{})
	watcher.Go(func() {
		for ticks := time.Tick(5 * time.Millisecond); memoryInUse()-start <= limit; {
			select {
			case <-stopped:
				return
			case <-ticks:
			}
		}
		abort(tooLarge("its conversion needs more than %d MiB of memory", limit>>20))
	})
	return func() {
		close(stopped)
		watcher.Wait()
		debug.SetMemoryLimit(previous)
	}
}

// memoryInUse returns the bytes that the runtime holds, including stacks.
func memoryInUse() int64 {
	memory := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(memory)
	return int64(memory[0].Value.Uint64() - memory[1].Value.Uint64())
}
