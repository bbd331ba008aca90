package audit

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// The actions of a FileAccess.
var (
	listFiles    = action{name: "files.list"}
	downloadFile = action{name: "files.download", recordedByDefault: true}
)

// A FileAccess is a user's request to list a directory in a home, or to download a file.
type FileAccess struct {
	Request  *exchange.Request // with the user as its caller
	Endpoint string
	Began    time.Time
	Upstream string
	Path     string // can have any bytes

	Download bool
	Size     *int64 // of the file; nil if it was not opened
	Long     bool   // the download needs an event for its start
}

// BeforeFiles must be called before a user receives any data of a. If the settings require it, BeforeFiles returns
// only after an event is on disk. The user must receive nothing after an error.
func (l *Log) BeforeFiles(ctx context.Context, a *FileAccess) error {
	if err := l.Settled(ctx); err != nil {
		return err
	}
	if err := l.Refuses(); err != nil {
		return err
	}
	r := l.rules.Load()
	if r == nil || !r.calls || !a.Download {
		return nil
	}
	n := l.fileEvent(a)
	n.running = true
	if r.of(&a.Request.Caller, n.on()).Before {
		return l.saveAhead(ctx, n)
	}
	if a.Long {
		l.queue.put(&n)
	}
	return nil
}

// Files records the end of a. err is nil if the user has received everything.
func (l *Log) Files(a *FileAccess, err error) {
	n := l.fileEvent(a)
	n.outcome = exchange.OutcomeOf(nil, err)
	if n.outcome.Result == exchange.Refused && fault.Of(err) != fault.Forbidden {
		n.outcome.Result = exchange.Failed // the request was authorized
	}
	l.queue.put(&n)
}

func (l *Log) fileEvent(a *FileAccess) rawEvent {
	n := rawEvent{
		ended:    time.Now(),
		duration: time.Since(a.Began),
		request:  a.Request,
		endpoint: a.Endpoint,
		action:   listFiles,
		server:   a.Upstream,
		wanted:   func(r *rules) bool { return r.calls },
	}
	if a.Download {
		n.action = downloadFile
	}
	path := safetext.Truncate(redact.Text(safetext.Escape(a.Path)), maxResource, "…")
	arguments, _ := strictjson.Marshal(struct { // strings and numbers always encode
		Path string `json:"path"`
		Size *int64 `json:"size,omitempty"`
	}{path, a.Size})
	n.large = &largeMessage{kind: string(record.PatternServer), name: a.Upstream, arguments: l.mask(&n, arguments)}
	return n
}
