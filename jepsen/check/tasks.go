package check

import (
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/jepsen/history"
)

// tasks checks the tasks whose IDs were returned. A read can show an active status after another read
// has shown a final status, because nodes read their own replicas.
func (c *checker) tasks() {
	arrivals := c.arrivals(history.StartTask)
	starts := make(map[string]*history.Operation) // by task
	for i := range c.ops {
		o := &c.ops[i]
		if o.Do != history.StartTask {
			continue
		}
		if n := len(arrivals[o.Key]); n > 1 || n == 1 && o.End == history.Refused {
			c.find("task", "%s; the tool started %d times", brief(o), n)
		}
		if o.Task != "" {
			starts[o.Task] = o
		}
	}
	finals, completed := make(map[string]*history.Operation), 0
	for i := range c.ops {
		read := &c.ops[i]
		start, first := starts[read.Task], finals[read.Task]
		if read.Do != history.GetTask || start == nil {
			continue
		}
		expired := read.Ended > start.Call+int64(history.TaskRetention) || c.clockShifted(read.Ended)
		switch {
		case read.Error == fault.NotFound.String() && !expired:
			c.find("task", "%s; %s returned the ID %s at %v", brief(read), start.Node, read.Task, at(start.Ended))
		case read.End != history.OK || read.Value == "working":
		case first != nil && (read.Value != first.Value || read.Result != first.Result):
			c.find("task", "%s; it is %s with %q, but was %s with %q on %s at %v", brief(read), read.Value, read.Result, first.Value, first.Result, first.Node, at(first.Ended))
		case read.Value == "completed" && (read.Result != start.Key || len(arrivals[start.Key]) == 0):
			c.find("task", "%s; the result %q is not from this call", brief(read), read.Result)
		case first == nil:
			if finals[read.Task] = read; read.Value == "completed" {
				completed++
			}
		}
	}
	if completed == 0 && c.ran(history.Tasks) {
		c.find("task", "nothing was checked: no task completed")
	}
}
