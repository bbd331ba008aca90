package adminapi

import (
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A Resource is the object that a request applies to. Permissions are granted on resources, and
// Names fill the wildcards of the HTTP path. Only callers with all permissions can access the zero
// Resource.
type Resource struct {
	Kind  record.PatternKind
	Names []string
	Some  bool // any resources of Kind, or under Names, that the caller can access; the handler checks each
	Own   bool // concerns only the caller; allowed for every user of this API

	// Indirect is set if Names only fill the path, and identify a record that refers to the resource.
	Indirect bool
}

var (
	cluster = Resource{Kind: record.PatternCluster}
	own     = Resource{Own: true}
)

func one(kind record.PatternKind, names ...string) Resource {
	return Resource{Kind: kind, Names: names}
}

func some(kind record.PatternKind, behind ...string) Resource {
	return Resource{Kind: kind, Names: behind, Some: true}
}

// Pattern returns r in the notation of access rules.
func (r Resource) Pattern() record.Pattern {
	if r.Kind == record.PatternCluster { // the cluster is a single resource, so Names are ignored
		return record.Pattern{What: r.Kind}
	}
	if r.Indirect {
		r.Names = nil
	}
	p := record.Pattern{What: r.Kind, Name: strings.Join(r.Names, "/"), Prefix: r.Some}
	switch {
	case r.Kind == record.PatternTool:
		p.Server = record.AnyServer
	case r.Some && len(r.Names) > 0:
		p.Name += "/"
	}
	return p
}

// About returns the resource that the request applies to. This request and those below are
// available only over plain HTTP.
func (*SnapshotRequest) About() Resource  { return cluster }
func (*BackupRunSpec) About() Resource    { return cluster }
func (*BackupPruneSpec) About() Resource  { return cluster }
func (*PITRTimelineSpec) About() Resource { return cluster }
func (*RestorePointSpec) About() Resource { return cluster }
func (s *PITRLabelSpec) About() Resource  { return one(record.PatternLabel, s.Name) }
