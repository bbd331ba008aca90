package front

import "time"

// workerRest is how long a worker is kept without a call, at least; twice that at most.
const workerRest = time.Second

// dispatch has a call posted by a worker of the connection that rests, or by a new one. Workers stay for a while
// because growing the stack of a new goroutine is a sixth of what a call costs.
func (c *connection) dispatch(k *call) {
	select {
	case c.resting <- k:
	default:
		c.work.Go(func() { c.workOn(k) })
	}
}

func (c *connection) workOn(first *call) {
	first.post()
	tick := time.NewTicker(workerRest)
	defer tick.Stop()
	for worked := true; ; {
		select {
		case k := <-c.resting:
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
