package demo

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"
)

const (
	clockURI    = "demo://clock"
	notePrefix  = "demo://note/"
	countPrefix = "demo://count/"
	plainText   = "text/plain"

	maxNotes = 100
)

func (s *Server) addResources() {
	s.mcp.AddResource(&mcp.Resource{
		URI: clockURI, Name: "clock", Title: "The clock", MIMEType: plainText,
		Description: "The time; it is updated every 5 seconds.",
	}, s.read)
	s.mcp.AddResourceTemplate(&mcp.ResourceTemplate{
		URITemplate: notePrefix + "{name}", Name: "note", Title: "A note", MIMEType: plainText,
		Description: "A note that write_note stored.",
	}, s.read)
	s.mcp.AddResourceTemplate(&mcp.ResourceTemplate{
		URITemplate: countPrefix + "{key}", Name: "count", Title: "A count", MIMEType: plainText,
		Description: "The number of calls to the tool count with a key.",
	}, s.read)
	_ = s.putNote("welcome", "Change me with the tool write_note.") // the first note cannot hit the limit
}

// read handles resources/read.
func (s *Server) read(_ context.Context, r *mcp.ReadResourceRequest) (*mcp.ReadResourceResult, error) {
	uri := r.Params.URI
	text := time.Now().UTC().Format(time.RFC3339)
	if name, ok := strings.CutPrefix(uri, notePrefix); ok {
		if text, ok = s.notes.get(name); !ok {
			return nil, mcp.ResourceNotFoundError(uri)
		}
	}
	if escaped, ok := strings.CutPrefix(uri, countPrefix); ok {
		key, err := url.PathUnescape(escaped)
		if err != nil {
			return nil, mcp.ResourceNotFoundError(uri)
		}
		text = strconv.Itoa(s.Counted(key))
	}
	return &mcp.ReadResourceResult{Contents: []*mcp.ResourceContents{{URI: uri, MIMEType: plainText, Text: text}}}, nil
}

// changes reports whether a resource supports subscriptions. Only the clock and existing notes do.
func (s *Server) changes(uri string) bool {
	name, isNote := strings.CutPrefix(uri, notePrefix)
	_, known := s.notes.get(name)
	return uri == clockURI || isNote && known
}

// subscribe validates a subscription, which the SDK then stores.
func (s *Server) subscribe(_ context.Context, r *mcp.SubscribeRequest) error {
	if !s.changes(r.Params.URI) {
		return &jsonrpc.Error{Code: jsonrpc.CodeInvalidParams, Message: fmt.Sprintf("there is no resource %q that changes", r.Params.URI)}
	}
	return nil
}

// grant removes from a subscriptions/listen request the resources that subscribe would reject. The
// acknowledgment shows the client which remain.
func (s *Server) grant(next mcp.MethodHandler) mcp.MethodHandler {
	return func(ctx context.Context, method string, r mcp.Request) (mcp.Result, error) {
		if listen, ok := r.(*mcp.SubscriptionsListenRequest); ok && listen.Params.Notifications != nil {
			wanted := listen.Params.Notifications
			wanted.ResourceSubscriptions = slices.DeleteFunc(wanted.ResourceSubscriptions, func(uri string) bool { return !s.changes(uri) })
		}
		return next(ctx, method, r)
	}
}

// updated notifies a resource's subscribers that it has changed.
func (s *Server) updated(uri string) {
	_ = s.mcp.ResourceUpdated(s.ctx, &mcp.ResourceUpdatedNotificationParams{URI: uri}) // always returns nil
}

// putNote writes a note. A new note adds a resource, and the SDK notifies clients of the list
// change.
func (s *Server) putNote(name, text string) error {
	isNew, err := s.notes.put(name, text)
	if err != nil {
		return err
	}
	if isNew {
		s.mcp.AddResource(&mcp.Resource{URI: notePrefix + name, Name: name, Title: "Note " + name, MIMEType: plainText}, s.read)
	}
	s.updated(notePrefix + name)
	return nil
}

// notes stores the notes that write_note writes. The zero value is ready to use.
type notes struct {
	mu     sync.Mutex
	byName map[string]string
}

// put writes a note and reports whether it is new.
func (n *notes) put(name, text string) (isNew bool, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	_, known := n.byName[name]
	if !known && len(n.byName) == maxNotes {
		return false, fmt.Errorf("there are %d notes, the most that are kept", maxNotes)
	}
	if n.byName == nil {
		n.byName = make(map[string]string)
	}
	n.byName[name] = text
	return !known, nil
}

func (n *notes) get(name string) (text string, known bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	text, known = n.byName[name]
	return text, known
}

// names returns the sorted names of the notes.
func (n *notes) names() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Sorted(maps.Keys(n.byName))
}
