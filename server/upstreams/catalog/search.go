package catalog

import (
	"strings"
	"sync"

	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog/wordsearch"
)

// A Found is a search result.
type Found struct {
	Tools []*Item // best match first; ties in list order
	Fit   float64 // how much of the query the best match covers, from 0 to 1
}

// Search returns the n tools in the view that best match query, by the words in their names,
// descriptions and parameters. Nodes with the same state return the same result.
func (v *View) Search(query string, n int) Found {
	tools := v.lists[Tool]
	found := v.words().Search(query, n)
	list := make([]*Item, len(found.Places))
	for i, place := range found.Places {
		list[i] = tools[place]
	}
	return Found{Tools: list, Fit: found.Fit}
}

// A document locates a tool in a search index.
type document struct {
	index  *func() *wordsearch.Index // nil if no upstream's index has the tool
	number int
}

// indexTools prepares the search index for an upstream's tools. The first search builds it, because many
// nodes never search.
func indexTools(tools []*Item) {
	build := sync.OnceValue(func() *wordsearch.Index {
		index := new(wordsearch.Index)
		for _, i := range tools {
			index.Add(textsOf(i, i.Name)...)
		}
		return index
	})
	for number, i := range tools {
		i.words = document{&build, number}
	}
}

// searchable returns a search list for tools. It indexes the tools whose name or description a
// virtual server has changed, which have no index entry yet.
func searchable(tools []*Item) *wordsearch.List {
	list, renamed := new(wordsearch.List), new(wordsearch.Index)
	for _, i := range tools {
		if i.words.index == nil {
			list.Add(renamed, renamed.Add(textsOf(i, i.Public)...))
		} else {
			list.Add((*i.words.index)(), i.words.number)
		}
	}
	return list
}

// Limits on how much of one tool is indexed. Sizes are in bytes.
const (
	maxDescription = 800 // a description states its purpose first
	maxParameters  = 4 << 10
	maxNesting     = 4
)

// textsOf returns the weighted texts to index for a tool. The weights were measured with 576 tools
// from 24 servers. Halving or doubling any weight makes little difference.
func textsOf(i *Item, name string) []wordsearch.Text {
	title, _ := mcp.Text(mcp.Field(i.Aggregate, "title"))
	description, _ := mcp.Text(mcp.Field(i.Aggregate, "description"))
	var p parameters
	p.read(mcp.Field(i.Aggregate, "inputSchema"), maxNesting)
	return []wordsearch.Text{
		{Text: i.Alias, Weight: 2, Length: 1},
		{Text: name, Weight: 3, Length: 3},
		{Text: title, Weight: 1, Length: 3},
		{Text: safetext.Truncate(description, maxDescription, ""), Weight: 1, Length: 20},
		{Text: p.names.String(), Weight: 1, Length: 10},
		{Text: p.descriptions.String(), Weight: 0.2, Length: 60},
	}
}

// parameters collects the names and descriptions of a tool's parameters.
type parameters struct{ names, descriptions strings.Builder }

func (p *parameters) read(schema []byte, depth int) {
	if depth == 0 || p.names.Len()+p.descriptions.Len() > maxParameters {
		return
	}
	for property := range strictjson.Members(mcp.Field(schema, "properties")) {
		write(&p.names, property.Name)
		write(&p.descriptions, mcp.Field(property.Value, "description"))
		p.read(property.Value, depth-1)
	}
	if items := mcp.Field(schema, "items"); items != nil {
		p.read(items, depth-1)
	}
}

func write(b *strings.Builder, raw []byte) {
	if text, ok := mcp.Text(raw); ok {
		b.WriteString(safetext.Truncate(text, maxDescription, ""))
		b.WriteByte(' ')
	}
}
