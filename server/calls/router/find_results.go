package router

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// Limits on the arguments and results of find_tools.
const (
	maxQuery       = 1 << 10 // in bytes
	maxNames       = 20
	maxResults     = 20
	defaultResults = 5

	fullDefinitionBytes   = 8 << 10   // budget for full definitions, after quoting; the rest are shortened
	namedBytes            = 128 << 10 // the same for tools requested by name; fits any single tool
	shortDescriptionBytes = 120       // length of a shortened description
	maxErrorNameBytes     = 60        // length of an unknown name in an error

	// minRelevantScore is the score below which the best match is considered irrelevant. With 576
	// tools from 24 servers, relevant matches rarely scored below 0.29, and irrelevant matches
	// never above.
	minRelevantScore = 0.2
)

// search handles find_tools. It returns tools by name or by keywords, or the list of servers if
// neither is given. The error is written for a model.
func (e find) search(arguments []byte) (string, error) {
	asked, err := findArgumentsOf(arguments)
	switch {
	case err != nil:
		return "", err
	case len(asked.names) > 0:
		return e.named(asked.names), nil
	case strings.TrimSpace(asked.query) == "":
		return "Give a query of key words. " + e.servers(), nil
	}
	found := e.searched().Search(asked.query, asked.limit)
	if len(found.Tools) == 0 {
		return "No tool has any of these words. Try others, in English. " + e.servers(), nil
	}
	if found.Fit < minRelevantScore {
		return "Nothing fits well. Try other words, or find_tools without a query to see which servers there are. The nearest are:\n" + definitions(found.Tools, 0), nil
	}
	return definitions(found.Tools, fullDefinitionBytes), nil
}

// findArguments holds the arguments of find_tools.
type findArguments struct {
	query string
	names []string
	limit int
}

func findArgumentsOf(arguments []byte) (findArguments, error) {
	a := findArguments{limit: defaultResults}
	for member := range strictjson.Members(arguments) {
		if string(member.Value) == "null" {
			continue
		}
		var ok bool
		switch field, _ := mcp.Text(member.Name); field {
		case "query":
			if a.query, ok = mcp.Text(member.Value); !ok {
				return a, errors.New("query is not a text: give key words, such as 'reschedule calendar event'")
			}
			if len(a.query) > maxQuery {
				return a, fmt.Errorf("query has %d bytes, and at most %d are searched for: give a few key words for what is to be done", len(a.query), maxQuery)
			}
		case "names":
			if a.names, ok = textsIn(member.Value); !ok || len(a.names) > maxNames {
				return a, fmt.Errorf("names is not a list of at most %d names of tools", maxNames)
			}
		case "limit":
			text, quoted := mcp.Text(member.Value)
			if !quoted {
				text = string(member.Value)
			}
			n, err := strconv.Atoi(text)
			if err != nil {
				return a, fmt.Errorf("limit is not a whole number from 1 to %d", maxResults)
			}
			a.limit = min(max(n, 1), maxResults)
		}
	}
	return a, nil
}

// textsIn decodes a list of strings or a single string.
func textsIn(value []byte) (list []string, ok bool) {
	if text, ok := mcp.Text(value); ok {
		return []string{text}, true
	}
	for element := range strictjson.Elements(value) {
		text, ok := mcp.Text(element)
		if !ok {
			return nil, false
		}
		list = append(list, text)
	}
	return list, value[0] == '['
}

// named returns the full definitions of the named tools, and suggestions for unknown names.
func (e find) named(names []string) string {
	var list []*catalog.Item
	var b strings.Builder
	for _, name := range names {
		if i, ok := e.searched().Find(catalog.Tool, name); !ok {
			fmt.Fprintln(&b, e.unknown(name))
		} else if !slices.Contains(list, i) {
			list = append(list, i)
		}
	}
	return definitions(list, namedBytes) + b.String()
}

// definitions formats tools for a model, one JSON object per line. Definitions that do not fit in
// room bytes are shortened.
func definitions(list []*catalog.Item, room int) string {
	var b strings.Builder
	var short []string
	for _, i := range list {
		description, _ := mcp.Text(mcp.Field(i.Aggregate, "description"))
		line := definition(i, description, mcp.Field(i.Aggregate, "inputSchema"))
		if size := len(mcp.Quote(line)); size <= room {
			room -= size
		} else {
			line = definition(i, firstLine(description, shortDescriptionBytes), nil)
			short = append(short, i.Public)
		}
		b.WriteString(line)
	}
	if len(short) > 0 {
		fmt.Fprintf(&b, "Shown without parameters: %s. find_tools with these names shows them.\n", strings.Join(short, ", "))
	}
	return b.String()
}

func definition(i *catalog.Item, description string, schema []byte) string {
	var b strings.Builder
	b.WriteString(`{"name":`)
	b.Write(mcp.Quote(i.Public))
	if description != "" {
		b.WriteString(`,"description":`)
		b.Write(mcp.Quote(description))
	}
	if i.ReadOnly {
		b.WriteString(`,"read_only":true`)
	}
	if schema != nil {
		b.WriteString(`,"inputSchema":`)
		b.Write(schema)
	}
	b.WriteString("}\n")
	return b.String()
}

// firstLine returns the first line of text, truncated at a word boundary to room bytes.
func firstLine(text string, room int) string {
	text, rest, _ := strings.Cut(strings.TrimSpace(text), "\n")
	if len(text) > room {
		text, rest = text[:room], text[room:]
		for !utf8.ValidString(text) {
			text = text[:len(text)-1]
		}
		if space := strings.LastIndexByte(text, ' '); space > 0 {
			text = text[:space]
		}
	}
	if rest != "" {
		text += " …"
	}
	return text
}

// servers lists the searchable servers, for a model whose search found nothing.
func (e find) servers() string {
	return "Servers, and how many tools each has: " + serversOf(e.searched(), fullDefinitionBytes, func(alias string, tools int) string { return fmt.Sprintf("%s %d", alias, tools) })
}
