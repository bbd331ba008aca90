package router

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A find is an aggregate whose clients search for tools instead of listing them. Clients see three
// built-in tools and the tools that a virtual server pins. An indirect call is rewritten to the
// underlying call before any other processing, so it is treated like a direct call. Resources and
// prompts are the same as at the aggregate.
type find struct{ aggregate }

// The built-in tools of a find. There are two call tools because clients ask users for approval,
// and remember it, by tool name. Approving read-only calls must not approve all calls.
const (
	findTools    = "find_tools"
	callTool     = "call_tool"
	callReadOnly = "call_read_only_tool"
)

// The definitions of the built-in tools. They are all that a model initially knows about hundreds
// of tools. alwaysLoad stops clients with their own tool search from hiding them.
const (
	findDefinition = `{"name":"find_tools","description":%s,` +
		`"inputSchema":{"type":"object","properties":{` +
		`"query":{"type":"string","description":"English key words: what is done to what, and other words for it. Example: 'reschedule calendar event, change meeting date'"},` +
		`"names":{"type":"array","items":{"type":"string"},"description":"Instead of a query: tools whose whole definitions are wanted"},` +
		`"limit":{"type":"integer","minimum":1,"maximum":20,"default":5}}},` +
		`"annotations":{"readOnlyHint":true,"openWorldHint":false},` + alwaysLoad + `}`
	findDescription = "Searches the tools of these servers: %s. Use it whenever a task may need one of them, before you say that something cannot be done. " +
		"Returns the best tools with their parameters; run them with call_tool, or with call_read_only_tool where the result says read_only."

	callDefinition = `{"name":"call_tool","description":"Runs a tool that find_tools has found.",` +
		callSchema + `"annotations":{"destructiveHint":true,"openWorldHint":true},` + alwaysLoad + `}`
	readDefinition = `{"name":"call_read_only_tool","description":"Like call_tool, for tools that find_tools marks read_only; refuses others.",` +
		callSchema + `"annotations":{"readOnlyHint":true,"openWorldHint":true},` + alwaysLoad + `}`

	// Some frameworks close an object that does not state that it is open, and reserve the parameter tool_name.
	callSchema = `"inputSchema":{"type":"object","properties":{"tool":{"type":"string"},` +
		`"tool_arguments":{"type":"object","additionalProperties":true,"description":"As its inputSchema says"}},"required":["tool"]},`

	alwaysLoad = `"_meta":{"anthropic/alwaysLoad":true}`

	findInstructions = "Many tools can be searched here. Find them with find_tools, and run them with call_tool."
)

// maxServers limits the list of server names in the description of find_tools, in bytes.
const maxServers = 1 << 10

// notSearched returns the error for a search endpoint that is not a virtual server or, if err is
// not nil, is not accessible to the caller.
func notSearched(prefix, alias string, now stateSnapshot, err error) error {
	if _, ok := now.catalog.All.Slice(alias); ok && err == nil {
		return fault.New(fault.NotFound, "tool search is not available for a single upstream").
			WithHint("use %s/servers/%s/mcp to list the tools of %[2]s, or %[1]s/mcp/find to search all upstreams", prefix, alias)
	}
	return fault.New(fault.NotFound, "virtual server %q not found", alias).
		WithHint("use %s/mcp/find to search the tools of all upstreams", prefix)
}

// name differs from the aggregate's name, because most tool changes are not announced at a find.
func (e find) name() string { return e.aggregate.name() + "/find" }

func (e find) forStream() endpoint { return find{e.aggregate.forStream().(aggregate)} }

// differs reports a change of the tools only if the listed tools change, and not the searched tools.
func (e find) differs(b *changeBatch, was, is dispatch.Visibility) filter {
	lists := e.aggregate.differs(b, was, is)
	lists.Tools = false
	old, _ := b.before.unfilteredView(e.virtual)
	now, _ := b.now.unfilteredView(e.virtual)
	if e.virtual != "" && (old != now || was != is) && (old.HasApps() || now.HasApps()) { // the names that views call depend on all upstreams
		lists.Tools = !slices.EqualFunc(e.listedForApps(old, e.r.view(old, was)), e.listedForApps(now, e.r.view(now, is)), bytes.Equal)
		return lists
	}
	for before, after := range b.difference(e.virtual).Visible(was, is) {
		if !slices.EqualFunc(listedOf(old, before), listedOf(now, after), bytes.Equal) {
			lists.Tools = true
			break
		}
	}
	return lists
}

// listedOf returns what one upstream of v adds to listedByFind: its name and its pinned tools. s can be
// nil.
func listedOf(v *catalog.View, s *catalog.Slice) [][]byte {
	if s == nil || len(s.Items(catalog.Tool)) == 0 {
		return nil
	}
	list := [][]byte{[]byte(s.Alias)}
	for _, i := range s.Items(catalog.Tool) {
		if v.Virtual != nil && v.Virtual.Pinned(i.Public) {
			list = append(list, i.Aggregate)
		}
	}
	return list
}

// listedByFind returns the tool definitions that a find lists.
func listedByFind(v *catalog.View) [][]byte {
	description := mcp.Quote(fmt.Sprintf(findDescription, serversOf(v, maxServers, func(alias string, _ int) string { return alias })))
	list := [][]byte{fmt.Appendf(nil, findDefinition, description), []byte(callDefinition), []byte(readDefinition)}
	if v.Virtual == nil {
		return list
	}
	most := len(list) + record.MaxVirtualPinned // a pattern can match any number of tools
	for _, i := range v.Items(catalog.Tool) {
		if !isBuiltIn(i.Public) && v.Virtual.Pinned(i.Public) && len(list) < most {
			list = append(list, i.Aggregate)
		}
	}
	return list
}

func isBuiltIn(tool string) bool {
	return tool == findTools || tool == callTool || tool == callReadOnly
}

// serversOf lists the servers that have tools in v, in about room bytes. Models do not use a search
// tool that does not state what it covers.
func serversOf(v *catalog.View, room int, name func(alias string, tools int) string) string {
	var names []string
	more := 0
	for s := range v.Slices() {
		tools := len(s.Items(catalog.Tool))
		if tools == 0 {
			continue
		}
		text := name(s.Alias, tools)
		if room -= len(text) + len(", "); room < 0 {
			more++
			continue
		}
		names = append(names, text)
	}
	switch {
	case len(names) == 0:
		return "none at present"
	case more > 0:
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}

func (e find) open(ctx context.Context, m *exchange.Message, d *session.Draft) ([]byte, error) {
	result, err := e.aggregate.open(ctx, m, d)
	return e.withShortInstructions(result), err
}

func (e find) discover(ctx context.Context, caller upstream.Caller) ([]byte, bool, error) {
	result, modern, err := e.aggregate.discover(ctx, caller)
	return e.withShortInstructions(result), modern, err
}

// withShortInstructions replaces the instructions in result with a short text, because the
// instructions of all servers would cost more tokens than the search saves. A virtual server's own
// instructions are preserved.
func (e find) withShortInstructions(result []byte) []byte {
	if e.allHidden() {
		return result
	}
	text := findInstructions
	if v := e.unfiltered.Virtual; v != nil && v.Instructions != "" {
		text = v.Instructions + "\n\n" + text
	}
	return mcp.WithField(result, mcp.Quote(e.withUnmatched(text)), "instructions")
}

func (e find) list(ctx context.Context, q *exchange.Request, m *exchange.Message, c *claim, v mcp.Version) (exchange.Answer, bool) {
	switch m.Method() {
	case mcp.ToolsList:
		if cursor, bad := cursorOf(c); bad != nil || cursor != "" {
			return reject(q, m, mcp.InvalidParams("unknown params.cursor of %s: this list has one page", m.Method())), true
		}
		view := e.listed(m)
		var list [][]byte
		if e.unfiltered.HasApps() && declaresApps(m) {
			list = e.listedForApps(e.unfiltered, e.view())
		} else {
			list = listedByFind(view)
		}
		for i, tool := range list {
			name, _ := mcp.Text(mcp.Field(tool, "name"))
			if pinned, ok := view.Find(catalog.Tool, name); ok {
				tool = relaxed(e.r.dispatcher.Schemas(), pinned, e.virtual, tool)
			}
			list[i] = c.tasks.restore(toolForEra(tool, v.Modern()), catalog.HintsOf(tool))
		}
		return e.respond(m, v, encodeList("tools", v.Modern(), list, "")), true
	case mcp.ToolsCall:
		result := e.called(m)
		if result == nil {
			return exchange.Answer{}, false
		}
		return e.respond(m, v, result), true
	default:
		return e.aggregate.list(ctx, q, m, c, v)
	}
}

func (e find) respond(m *exchange.Message, v mcp.Version, result []byte) exchange.Answer {
	if v.Modern() {
		result = completed(m.Method(), result, e.r.infoOf(e.unfiltered))
	}
	return exchange.Answer{Message: traceToolError(e.q, mcp.Answer(m.ID(), result))}
}

// called returns the result of a find_tools call or of an invalid indirect call. For any other call
// it returns nil, after rewriting an indirect call in m to the underlying call.
func (e find) called(m *exchange.Message) []byte {
	name, arguments := mcp.Field(m.Params(), "name"), mcp.Field(m.Params(), "arguments")
	by, _ := mcp.Text(name)
	switch by {
	case findTools:
		text, err := e.search(arguments)
		if err != nil {
			return mcp.ToolError(err.Error())
		}
		return append(append([]byte(`{"content":[`), textBlock(text)...), `]}`...)
	case callTool, callReadOnly:
		tool := toolIn(arguments)
		if name, _ := mcp.Text(tool); name == "" {
			return mcp.ToolError(by + ` needs the name of a tool, as find_tools gives it, and that tool's own arguments: {"tool":"NAME","tool_arguments":{…}}`)
		}
		given, isObject := objectIn(mcp.Field(arguments, "tool_arguments"))
		params := mcp.RewriteMembers(m.Params(), func(member strictjson.Member) []byte {
			switch {
			case mcp.Same(member.Value, name):
				return tool
			case mcp.Same(member.Value, arguments) && isObject:
				return given
			case mcp.Same(member.Value, arguments):
				return []byte("{}")
			}
			return member.Value
		})
		m.Message, m.Found = m.WithParams(params), true
		if err := e.checkCall(by, arguments, isObject); err != nil {
			e.deny(m, tool, exchange.DenialOf(err))
			return mcp.ToolError(err.Error())
		}
	}
	return nil
}

// toolIn returns the tool that an indirect call names. Clients can have cached a definition with tool_name.
func toolIn(arguments []byte) []byte {
	if tool := mcp.Field(arguments, "tool_name"); tool != nil {
		return tool
	}
	return mcp.Field(arguments, "tool")
}

// checkCall returns an error if a call of call_tool or call_read_only_tool must not reach the
// tool that it names. The error tells a model what to do instead.
func (e find) checkCall(by string, arguments []byte, isObject bool) error {
	tool, _ := mcp.Text(toolIn(arguments))
	item, ok := e.searched().Find(catalog.Tool, tool)
	switch {
	case !ok:
		if hidden, there := e.unfiltered.Find(catalog.Tool, tool); there && !hidden.AppOnly() && e.by.Selection().Sees(hidden) {
			if err := e.r.dispatcher.Missed(e.q, e.virtual, hidden); err != nil {
				return exchange.Deny(exchange.DenialOf(err), errors.New(mcp.FromFault(err, "").Message))
			}
			return exchange.Deny(exchange.DeniedRole, e.unknown(tool))
		}
		return e.unknown(tool)
	case by == callReadOnly && !item.ReadOnly:
		return fmt.Errorf("%s does not say of itself that it only reads: run it with call_tool", tool)
	}
	for member := range strictjson.Members(arguments) {
		if beside, _ := mcp.Text(member.Name); beside != "tool_arguments" && !mcp.Same(member.Value, toolIn(arguments)) {
			return fmt.Errorf(`the arguments of %s, such as %q, belong in tool_arguments: {"tool":%q,"tool_arguments":{…}}`, tool, firstLine(beside, maxErrorNameBytes), tool)
		}
	}
	if !isObject {
		return fmt.Errorf(`tool_arguments is not an object: {"tool":%q,"tool_arguments":{…}}`, tool)
	}
	return nil
}

// deny records m as a denied call of the tool that it names. The client receives a tool result,
// which would otherwise be recorded as an error of a tool that ran.
func (e find) deny(m *exchange.Message, tool []byte, denial exchange.Denial) {
	name, _ := mcp.Text(tool)
	if item, ok := e.unfiltered.Find(catalog.Tool, name); ok {
		m.Server, m.What, m.Item = item.Alias, record.PatternTool, item.Name
	}
	m.Outcome = exchange.OutcomeOf(nil, exchange.Deny(denial, &mcp.Error{Code: mcp.CodeInvalidParams}))
	if m.Item == "" {
		m.Outcome.Cause = callcause.UnknownName
		e.r.dispatcher.RecordAbsence(e.unfiltered, m, record.PatternTool, name)
	}
}

// searched returns the tools that a model can find and call. A host hides app-only tools from the
// model in lists, but cannot filter the results of a search.
func (e find) searched() *catalog.View { return e.forModel() }

// objectIn returns value as a JSON object, and reports whether it is one. It accepts an object
// encoded as a string, which some clients send. An empty or null value is an empty object.
func objectIn(value []byte) ([]byte, bool) {
	if text, ok := mcp.Text(value); ok {
		value = []byte(strings.TrimSpace(text))
		if len(value) > 0 && (strictjson.Rules{Depth: mcp.Inbound.Depth}).Valid(value) != nil {
			return nil, false
		}
		value = strictjson.Compact(value)
	}
	if len(value) == 0 || string(value) == "null" {
		return []byte("{}"), true
	}
	return value, value[0] == '{'
}

// unknown returns the error for an unknown tool name, with similar names as suggestions.
func (e find) unknown(name string) error {
	if why := e.r.dispatcher.WithheldByRestore(e.q, e.unfiltered, name); why != "" {
		return fmt.Errorf("there is no tool %q%s", name, why)
	}
	near := e.searched().Search(name[:min(len(name), maxQuery)], 3).Tools
	if len(near) == 0 {
		return fmt.Errorf("there is no tool %q: search for it with find_tools", firstLine(name, maxErrorNameBytes))
	}
	var names []string
	for _, i := range near {
		names = append(names, i.Public)
	}
	return fmt.Errorf("there is no tool %q. Nearest names: %s; find_tools with such names shows parameters", firstLine(name, maxErrorNameBytes), strings.Join(names, ", "))
}
