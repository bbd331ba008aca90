package upstreams

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// describeReturn adds to on what the nodes report about the return of f after a restore of the cluster.
func (reports fileReports) describeReturn(f *record.Files, on *adminapi.FilesOnNode) {
	isLost := on.State == adminapi.FilesMissing || on.State == adminapi.FilesUnavailable
	if f.Recovered.IsZero() || !isLost {
		return
	}
	for _, report := range reports {
		for _, r := range report.Returns {
			if r.Alias != f.ID.Alias || r.Node != f.Node {
				continue
			}
			on.Returning = true
			if r.Error > on.ReturnError { // the same error in any order of the reports
				on.ReturnError = r.Error
				on.ReturnHint = r.Hint
			}
		}
	}
}
