package catalog

import (
	"cmp"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A Kind identifies one of an upstream's lists.
type Kind = record.ListKind

// The kinds of lists.
const (
	Tool     = record.ListTools
	Resource = record.ListResources
	Template = record.ListTemplates
	Prompt   = record.ListPrompts
	Skill    = record.ListSkills
)

// Kinds returns the kinds of the core protocol.
func Kinds() []Kind { return record.ListKinds() }

// AllKinds returns Kinds, followed by the kinds of extensions.
func AllKinds() []Kind { return []Kind{Tool, Resource, Template, Prompt, Skill} }

// hasURI reports whether items of kind k are identified by a URI or URI template.
func hasURI(k Kind) bool { return record.PatternOf(k) == record.PatternResource }

// An Item is one tool, resource, resource template, prompt or skill of an upstream. It is immutable.
type Item struct {
	Kind      Kind
	Alias     string    // of the upstream
	Name      string    // the upstream's name, URI or URI template
	Public    string    // name in the aggregate endpoint
	Raw       []byte    // the JSON object as the upstream listed it
	Effective Effective // Raw after the overrides
	Aggregate []byte    // Effective.JSON with the public name, and the repairs of ForProviders
	listed    string    // Public, before a virtual server renames the item
	round     int       // pagination round; see Page
	words     document
	read      int // bytes of a tool that a model reads, excluding the name
	app       appRole

	encodedByEra *[2]atomic.Pointer[[]byte] // cache for Worded, by era

	Hints                          // tools only; those of Effective
	Incompatible []Incompatibility // tools only
}

// Worded returns Aggregate converted to the given era by words. The result is cached, because lists
// differ between clients but their items do not.
func (i *Item) Worded(modern bool, words func(aggregate []byte, modern bool) []byte) []byte {
	at := &i.encodedByEra[0]
	if modern {
		at = &i.encodedByEra[1]
	}
	if known := at.Load(); known != nil {
		return *known
	}
	text := words(i.Aggregate, modern)
	at.Store(&text)
	return text
}

// Hints are the behavior hints that a tool declares. They are never inferred: a tool without hints
// is assumed to be destructive.
type Hints struct {
	ReadOnly, Destructive bool

	// A legacy tool can run as a task, or can run only as a task.
	AcceptsTask, RequiresTask bool
}

// HintsOf returns the hints in a tool's JSON.
func HintsOf(tool []byte) (h Hints) {
	said := mcp.Field(tool, "annotations")
	h.ReadOnly = string(mcp.Field(said, "readOnlyHint")) == "true"
	h.Destructive = !h.ReadOnly && string(mcp.Field(said, "destructiveHint")) != "false"
	support, _ := mcp.Text(mcp.Field(tool, "execution", "taskSupport"))
	h.AcceptsTask, h.RequiresTask = support == "optional" || support == "required", support == "required"
	return h
}

// newItems returns one upstream's items with their public names, by kind and in list order.
func newItems(r *record.Slice, list []record.ListItem, overrides []record.ToolOverride) *[kinds][]*Item {
	var all [kinds][]*Item
	alias, skills := r.ID.Alias, servesSkills(r.Capabilities)
	for _, k := range AllKinds() {
		var names []string
		for i := range list {
			if list[i].Kind == k {
				names = append(names, list[i].Name)
			}
		}
		public := publicOf(k, alias, skills, names)
		for i := range list {
			if list[i].Kind == k {
				all[k] = append(all[k], newItem(alias, public(list[i].Name), &list[i], overrides))
			}
		}
		slices.SortFunc(all[k], compareItems)
		setRounds(all[k])
	}
	indexTools(all[Tool])
	return &all
}

// publicOf returns a function that maps an upstream's names of one kind to their public names.
func publicOf(k Kind, alias string, skills bool, names []string) func(name string) string {
	if hasURI(k) {
		return func(uri string) string { return PublicURI(alias, uri, skills) }
	}
	public := publicNames(alias, names)
	return func(name string) string { return public[name] }
}

func newItem(alias, public string, i *record.ListItem, overrides []record.ToolOverride) *Item {
	item := &Item{Kind: i.Kind, Alias: alias, Name: i.Name, Public: public, listed: public, Raw: i.Raw, encodedByEra: new([2]atomic.Pointer[[]byte])}
	if item.Effective.JSON = i.Raw; i.Kind == Tool {
		item.Effective = EffectiveTool(overrides, i.Name, i.Raw)
	}
	item.Aggregate = mcp.WithField(item.Effective.JSON, mcp.Quote(public), NameField(i.Kind))
	switch i.Kind {
	case Tool:
		item.Aggregate, item.Incompatible = ForProviders(wrapViews(alias, item.Aggregate))
		item.read, item.Hints, item.app = readBytes(item.Effective.JSON), item.Effective.Hints(), appRoleOf(i.Raw)
	case Skill:
		item.Aggregate = RenameSkill(i.Raw, func(uri string) string { return PublicURI(alias, uri, true) })
	}
	return item
}

// tokenBytes is the approximate number of JSON bytes per model token. On real tool lists, the
// o200k_base tokenizer counts 8% fewer tokens.
const tokenBytes = 4

// Tokens estimates the model tokens that a tool uses in a list: a quarter of the JSON size of its
// name, description and input schema.
func (i *Item) Tokens() int {
	n := len(`{"name":"","description":,"inputSchema":}`) + len(i.Public) + i.read
	return (n + tokenBytes - 1) / tokenBytes
}

// readBytes returns how many bytes of a tool's JSON a model reads, excluding the name.
func readBytes(tool []byte) int {
	return len(mcp.Field(tool, "description")) + len(mcp.Field(tool, "inputSchema"))
}

func compareItems(a, b *Item) int {
	return cmp.Or(strings.Compare(a.Public, b.Public), strings.Compare(a.Name, b.Name))
}

// NameField returns the JSON member that identifies an item of kind k.
func NameField(k Kind) string {
	switch k {
	case Resource, Skill:
		return "uri"
	case Template:
		return "uriTemplate"
	default:
		return "name"
	}
}

// viewURIs are the paths at which a tool refers to a UI resource of its upstream: the MCP Apps
// field, its older spelling, and OpenAI's equivalent.
var viewURIs = [][]string{
	{"_meta", "ui", "resourceUri"},
	{"_meta", "ui/resourceUri"},
	{"_meta", "openai/outputTemplate"},
}

// wrapViews wraps the URIs of the UI resources in a tool's JSON.
func wrapViews(alias string, tool []byte) []byte {
	for _, path := range viewURIs {
		if uri, ok := mcp.Text(mcp.Field(tool, path...)); ok {
			tool = mcp.WithField(tool, mcp.Quote(WrapURI(alias, uri)), path...)
		}
	}
	return tool
}

// hasView reports whether a tool refers to the UI resource with the given upstream URI.
func (i *Item) hasView(uri string) bool {
	return slices.ContainsFunc(viewURIs, func(path []string) bool {
		own, ok := mcp.Text(mcp.Field(i.Raw, path...))
		return ok && own == uri
	})
}
