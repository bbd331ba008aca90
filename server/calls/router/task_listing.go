package router

import (
	"bytes"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// A taskListing determines how a client's tool lists show execution.taskSupport.
type taskListing uint8

const (
	tasksOmitted  taskListing = iota // the gateway requests tasks for the client
	tasksOptional                    // "required" becomes "optional"
	tasksVerbatim
)

// taskListingOf returns the listing for a session. A client's tasks capability describes the requests
// that the client receives, so a client without it may or may not create tasks. "optional" suits both.
func taskListingOf(l *session.Live) taskListing {
	switch {
	case !l.Record.Tasks:
		return tasksOmitted
	case mcp.Field(l.Record.Capabilities, "tasks") == nil:
		return tasksOptional
	}
	return tasksVerbatim
}

// convert applies t to an upstream's tools/list result.
func (t taskListing) convert(result []byte) []byte {
	if t == tasksVerbatim || !bytes.Contains(result, taskSupport) {
		return result
	}
	return mcp.RewriteList(result, "tools", func(tool []byte) []byte { return t.restore(withoutTask(tool), catalog.HintsOf(tool)) })
}

// restore adds the task support in h to a tool from which withoutTask has removed it.
func (t taskListing) restore(tool []byte, h catalog.Hints) []byte {
	if t == tasksOmitted || !h.AcceptsTask {
		return tool
	}
	support := `"optional"`
	if t == tasksVerbatim && h.RequiresTask {
		support = `"required"`
	}
	return mcp.WithField(tool, []byte(support), "execution", "taskSupport")
}
