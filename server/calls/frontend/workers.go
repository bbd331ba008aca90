package frontend

import "time"

// An idle worker exits after between one and two times workerIdleTimeout.
const workerIdleTimeout = time.Second

// dispatch runs a call on an idle worker of the connection, or on a new worker. Workers are reused
// because growing a new goroutine's stack is a sixth of the cost of a call.
func (c *connection) dispatch(k *call) {
	select {
	case c.idleWorkers <- k:
	default:
		c.work.Go(func() { c.workOn(k) })
	}
}

func (c *connection) workOn(first *call) {
	first.post()
	tick := time.NewTicker(workerIdleTimeout)
	defer tick.Stop()
	for worked := true; ; {
		select {
		case k := <-c.idleWorkers:
			k.post()
			worked = true
		case <-tick.C:
			if !worked {
				return
			}
			worked = false
		case <-c.ctx.Done():
			return
		}
	}
}
