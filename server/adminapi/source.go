package adminapi

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// Sources are objects of record.SourceKind; see [Client.PutObject]. This file has the operations
// that query them.

// SourceTimeout is how long an operation that queries sources can take.
const SourceTimeout = 25 * time.Second

var someSources = some(record.PatternKind(record.SourceKind.Name))

// SearchRequest searches the latest versions of the entries in sources.
type SearchRequest struct {
	ReadOptions
	SearchSpec `body:"json"`
}

// A SearchSpec is the body of [SearchRequest].
type SearchSpec struct {
	Query  string `json:"query,omitempty"`  // words that must all match
	Source string `json:"source,omitempty"` // "" means all sources that the caller is allowed to search
}

// SearchResults is the response to [SearchRequest].
type SearchResults struct {
	Items    []SearchResult `json:"items"`
	Warnings []string       `json:"warnings,omitempty"` // why the results can be incomplete
}

// A SearchResult summarizes a registry entry. Its publisher chooses the text.
type SearchResult struct {
	Source      string   `json:"source"`
	Name        string   `json:"name"`
	Version     string   `json:"version"`
	Types       []string `json:"types,omitempty"` // of its remotes and packages, such as http or npm
	Description string   `json:"description,omitempty"`
	Deprecated  bool     `json:"deprecated,omitempty"`
}

// SourceEntryRequest reads one entry from a source.
type SourceEntryRequest struct {
	ReadOptions
	EntryReference `body:"json"`
}

// An EntryReference is the body of [SourceEntryRequest].
type EntryReference struct {
	Source  string `json:"source,omitempty"`       // required if several sources are enabled
	Name    string `json:"name" schema:"optional"` // a full name, such as `com.example/tracker`
	Version string `json:"version,omitempty"`      // "" means the latest
}

// A SourceEntry is the response to [SourceEntryRequest].
type SourceEntry struct {
	Source string          `json:"source"`
	Entry  json.RawMessage `json:"entry" schema:"object"` // the source's response
}

// UpdatesRequest lists the upstreams that have an origin, with the results of their last checks.
type UpdatesRequest struct {
	ReadOptions
	After string `query:"after"`
	Limit uint64 `query:"limit" schema:"maximum=1000 default=100"` // 1 to 1000; 0 means 100
}

// CheckUpdatesRequest checks the origins of upstreams now.
type CheckUpdatesRequest struct{ WriteOptions }

// CheckedUpdates is the response to [CheckUpdatesRequest].
type CheckedUpdates struct {
	Remaining int `json:"remaining"` // upstreams that were not checked in time; the next request starts with them
}

// An Update compares the origin of an upstream with its source.
type Update struct {
	Alias   string `json:"alias"`
	Source  string `json:"source,omitempty"` // "" for a file, which is never checked
	Name    string `json:"name"`
	Version string `json:"version"`
	Latest  string `json:"latest,omitempty"`
	Status  string `json:"status,omitempty" enum:"current,outdated,deprecated,deleted,altered"` // current, outdated, deprecated, deleted or altered; "" until a check succeeds
	Message string `json:"message,omitempty"`                                                   // the publisher's reason for the status
	Checked Time   `json:"checked,omitzero"`                                                    // the last successful check
	Error   string `json:"error,omitempty"`                                                     // why the last attempt failed
}

// Notice returns a message about u, or "" if there is nothing to report.
func (u *Update) Notice() string {
	switch {
	case u.Status == record.OriginOutdated:
		return fmt.Sprintf("upstream %s has version %s, and %s is available; to review it, run: mcpraft upstreams upgrade %[1]s", u.Alias, u.Version, u.Latest)
	case u.Status != "" && u.Status != record.OriginCurrent:
		return fmt.Sprintf("upstream %s has version %s, which was %s in source %s", u.Alias, u.Version, u.Status, u.Source)
	case u.Error != "":
		return fmt.Sprintf("upstream %s was not checked for updates: %s", u.Alias, u.Error)
	}
	return ""
}

func (*SearchRequest) About() Resource       { return someSources }
func (*EntryReference) About() Resource      { return someSources }
func (*UpdatesRequest) About() Resource      { return some(record.PatternUpstream) }
func (*CheckUpdatesRequest) About() Resource { return some(record.PatternUpstream) }
