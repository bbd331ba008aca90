package dispatch

import (
	"slices"
	"strings"
	"unicode"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A shape is what an upstream does with a client message. It determines how the message is
// authorized, counted and audited. The zero shape is denied.
type shape uint8

const (
	shapeUnknown shape = iota

	// shapeItem uses one tool, prompt or resource. It needs a permission on that item and
	// counts against rate limits.
	shapeItem

	// shapeControl uses no item: lists, which are filtered, and the life cycle of sessions,
	// calls and subscriptions. Every client of the endpoint may send it, and it is not counted.
	shapeControl

	// shapeExtension has a method that MCP does not define, so it could use any item. It needs
	// every permission on the whole upstream and counts against that upstream's rate limits.
	shapeExtension
)

// requestShapes and notificationShapes list every method that MCP or a known extension lets a client send.
// The router serves the task requests itself, and resolves subscriptions/listen to its resources.
var (
	requestShapes = withExtensionRequests(map[string]shape{
		mcp.ToolsCall: shapeItem, mcp.PromptsGet: shapeItem, mcp.Complete: shapeItem,
		mcp.ResourcesRead: shapeItem, mcp.ResourcesSub: shapeItem,

		mcp.Initialize: shapeControl, mcp.Discover: shapeControl, mcp.Ping: shapeControl,
		mcp.SetLevel: shapeControl, mcp.SubscriptionsListen: shapeControl, mcp.ResourcesUnsub: shapeControl,
		mcp.ToolsList: shapeControl, mcp.PromptsList: shapeControl,
		mcp.ResourcesList: shapeControl, mcp.TemplatesList: shapeControl,
	})
	notificationShapes = map[string]shape{
		mcp.Initialized: shapeControl, mcp.Cancelled: shapeControl, mcp.Progress: shapeControl,
		mcp.RootsListChanged: shapeControl,
	}
)

const notificationPrefix = "notifications/"

// shapeOf returns the shape of a request or notification.
func shapeOf(m *mcp.Message) shape {
	known, notification := requestShapes, m.Kind() == mcp.KindNotification
	if notification {
		known = notificationShapes
	} else if m.Method() == mcp.ToolsCall { // avoids a map lookup for the most frequent message
		return shapeItem
	}
	if s, ok := known[m.Method()]; ok {
		return s
	}
	// JSON-RPC servers run any method that arrives without an id, and some treat a notification
	// with an id as the notification. The method name must therefore agree with the kind.
	if notification != strings.HasPrefix(m.Method(), notificationPrefix) || reserved(m.Method()) {
		return shapeUnknown
	}
	return shapeExtension
}

// reserved reports whether an upstream could take method for one that MCP defines. That includes
// other spellings, and every method in the tools namespace, which could run a hidden tool. An extension
// reserves its methods only in another case, because names such as events.list are common among vendors.
func reserved(method string) bool {
	unusual := func(r rune) bool { return r <= ' ' || r > '~' }
	if strings.ContainsFunc(method, unusual) || strings.HasPrefix(strings.ToLower(method), "tools/") {
		return true
	}
	for known := range requestShapes {
		if strings.EqualFold(known, method) {
			return true
		}
	}
	return slices.Contains(foldedMethods, folded(method))
}

var foldedMethods = func() (list []string) {
	for _, method := range mcp.Methods() {
		list = append(list, folded(method))
	}
	return list
}()

// folded returns the letters and digits of a method in lower case.
func folded(method string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsLetter(r) && !unicode.IsDigit(r) {
			return -1
		}
		return unicode.ToLower(r)
	}, method)
}

// CheckShape returns an error if a request or notification can never be sent to an upstream.
func CheckShape(m *mcp.Message) *mcp.Error {
	switch {
	case shapeOf(m) != shapeUnknown:
		return nil
	case requestShapes[m.Method()] != shapeUnknown:
		return mcp.InvalidRequest("invalid %s: must have an id; it was not sent to the server", m.Method())
	default:
		return mcp.NoMethod(m.Method())
	}
}

// UsesItem reports whether method uses a tool, a prompt or a resource.
func UsesItem(method string) bool { return requestShapes[method] == shapeItem }

// A reference is the tool, prompt or resource that a message names.
type reference struct {
	kind   record.PatternKind // "" if the method names no item
	name   string             // as the client wrote it
	path   []string           // path of the name in params
	params []byte             // the message's params, without members that could name another item
}

var (
	namePath    = []string{"name"}
	uriPath     = []string{"uri"}
	refNamePath = []string{"ref", "name"}
	refURIPath  = []string{"ref", "uri"}
)

// referenceOf returns the item that m names. A missing name, or one of another JSON type, is an
// error: an upstream could convert it to a name that was never authorized.
func referenceOf(m *mcp.Message) (reference, error) {
	r := reference{params: m.Params()}
	switch m.Method() {
	case mcp.ToolsCall:
		r.kind, r.path = record.PatternTool, namePath
	case mcp.PromptsGet:
		r.kind, r.path = record.PatternPrompt, namePath
	case mcp.ResourcesRead, mcp.ResourcesSub, mcp.ResourcesUnsub, mcp.SkillsGet:
		r.kind, r.path = record.PatternResource, uriPath
	case mcp.Complete:
		switch kind, _ := mcp.Text(mcp.Field(r.params, "ref", "type")); kind {
		case "ref/prompt":
			r.kind, r.path = record.PatternPrompt, refNamePath
		case "ref/resource":
			r.kind, r.path = record.PatternResource, refURIPath
		default:
			return r, mcp.InvalidParams("params.ref.type of %s must be ref/prompt or ref/resource, not %q", m.Method(), kind)
		}
		r.params = mcp.Rewrite(r.params, "ref", func(ref []byte) []byte { return onlyMembers(ref, "type", "title", r.path[1]) })
	default:
		return r, nil
	}
	if r.name, _ = mcp.Text(mcp.Field(r.params, r.path...)); r.name == "" {
		return r, mcp.InvalidParams("params.%s of %s is missing or not a string", strings.Join(r.path, "."), m.Method())
	}
	return r, nil
}

// onlyMembers returns object with only the named members; object itself if it has no others.
func onlyMembers(object []byte, names ...string) []byte {
	for member := range strictjson.Members(object) {
		if name, _ := mcp.Text(member.Name); slices.Contains(names, name) {
			continue
		}
		var only []byte
		for _, name := range names {
			if value := mcp.Field(object, name); value != nil {
				only = mcp.WithField(only, value, name)
			}
		}
		return only
	}
	return object
}
