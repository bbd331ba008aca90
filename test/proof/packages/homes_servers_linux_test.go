package packages

import "fmt"

// A toolCall is the name of a tool, its arguments as JSON, and a part of its result.
type toolCall struct{ tool, arguments, want string }

// A noteServer is a published server that stores notes in its user's home. A note is one word.
type noteServer struct {
	alias string
	line  string // from its README, with the additions of docs/guides/packages.md

	write func(note string) []toolCall
	reads func(note string) []toolCall // at least one of them returns all notes in the home
}

var noteServers = []noteServer{
	{
		alias: "memory",
		line:  "npx -y @modelcontextprotocol/server-memory",
		write: func(note string) []toolCall {
			entities := fmt.Sprintf(`{"entities": [{"name": %q, "entityType": "note", "observations": []}]}`, note)
			return []toolCall{{"memory__create_entities", entities, note}}
		},
		reads: func(note string) []toolCall {
			return []toolCall{{"memory__read_graph", `{}`, note}}
		},
	},
	{
		alias: "sqlite",
		line:  "uvx --with mcp<2 mcp-server-sqlite --db-path ${HOME}/db.sqlite",
		write: func(note string) []toolCall {
			return []toolCall{
				{"sqlite__create_table", `{"query": "CREATE TABLE IF NOT EXISTS notes (text)"}`, "created"},
				{"sqlite__write_query", fmt.Sprintf(`{"query": "INSERT INTO notes VALUES ('%s')"}`, note), "affected_rows"},
			}
		},
		reads: func(note string) []toolCall {
			const ifIntact = "WHERE (SELECT * FROM pragma_integrity_check) = 'ok'"
			return []toolCall{{"sqlite__read_query", `{"query": "SELECT text FROM notes ` + ifIntact + `"}`, note}}
		},
	},
	{
		// This server stores Markdown files, an index in SQLite, and the absolute path of the files. The search uses
		// the text index, because a semantic search needs a model that the sandbox cannot download.
		alias: "notes",
		line:  "uvx --prerelease=allow basic-memory mcp",
		write: func(note string) []toolCall {
			arguments := fmt.Sprintf(`{"title": %q, "directory": "diary", "content": "Remember %[1]s"}`, note)
			return []toolCall{{"notes__write_note", arguments, "Created note"}}
		},
		reads: func(note string) []toolCall {
			return []toolCall{
				{"notes__read_note", fmt.Sprintf(`{"identifier": %q}`, note), "Remember " + note},
				{"notes__read_content", fmt.Sprintf(`{"path": "diary/%s.md"}`, note), "Remember " + note},
				{"notes__search_notes", `{"query": "Remember", "search_type": "text", "page_size": 100}`, "diary/" + note},
			}
		},
	},
}
