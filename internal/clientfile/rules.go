package clientfile

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"
)

// A Rule is a client's setting that restricts tools by their name or by the name of their server. It stops
// applying when a tool gets another name. Rules that only allow are omitted, because losing one is safe.
type Rule struct {
	Key  string // where the file has it, such as permissions.deny
	Text string // as in the file

	// Denies is set if the rule denies every call of its tools. Other rules ask the user, run a hook, or
	// apply only to some calls.
	Denies bool

	Project  string // the directory to which the file limits it, or ""
	IsFilter bool   // the server's entry has it in Tools or Disabled

	// Address, if not empty, is a URL or a command line with the wildcard *. The rule then selects servers by
	// it, and so stops applying when the entry changes at all.
	Address string

	pattern  string   // for qualified names, with the wildcard *
	prefixes []string // the forms of a qualified name's start, in which SERVER is the server; the first match applies
	matcher  string   // of a hook; a regular expression, instead of pattern
}

func (r Rule) String() string { return fmt.Sprintf("%s in %s", r.Text, r.Key) }

// The forms of qualified names. Files that several clients read get all of them.
var (
	claudeNames = []string{"mcp__SERVER__"}
	anyNames    = []string{"mcp__SERVER__", "mcp_SERVER_", "SERVER__", "SERVER_"}
	ownNames    = []string{""}
)

// unsafeInName matches the characters of a server's name that clients replace in the names of its tools.
var unsafeInName = regexp.MustCompile(`[^A-Za-z0-9_-]`)

// Tools returns patterns for the server's own names of the tools to which r applies. It returns nil if r does
// not apply to the server, or would apply under any other name too.
func (r Rule) Tools(server string) []string {
	const otherServer = "\x00__\x00"
	for _, name := range []string{server, unsafeInName.ReplaceAllString(server, "_"), strings.ReplaceAll(server, "-", "_")} {
		if r.matcher != "" && (strings.Contains(r.matcher, name) || startsName(r.matcher, name)) {
			return []string{"*"}
		}
		for _, prefix := range r.prefixes {
			renamed := strings.Replace(prefix, "SERVER", otherServer, 1) + "\x00__"
			tools, retained := remainders(r.pattern, strings.Replace(prefix, "SERVER", name, 1)), remainders(r.pattern, renamed)
			tools = slices.DeleteFunc(tools, func(tool string) bool {
				return tool == "" || slices.Contains(retained, tool) || slices.Contains(retained, "*")
			})
			if len(tools) > 0 {
				return slices.Compact(tools)
			}
		}
	}
	return nil
}

var (
	// serverPart matches the server in a hook's matcher, which is a group or a word, and a separator that ends it.
	serverPart   = regexp.MustCompile(`mcp__?(?:\((?:\?:)?([^()]*)\)|([A-Za-z0-9][\w-]*))(__)?`)
	literalStart = regexp.MustCompile(`^[\w-]+`)
)

// startsName reports whether a hook's matcher selects servers by a prefix of name, as mcp__git.* does.
func startsName(matcher, name string) bool {
	for _, match := range serverPart.FindAllStringSubmatch(matcher, -1) {
		for server := range strings.SplitSeq(match[1]+match[2], "|") {
			start := literalStart.FindString(server)
			if isWhole := start == server && match[3] != ""; start != "" && !isWhole && strings.HasPrefix(name, start) {
				return true
			}
		}
	}
	return false
}

// Selects reports whether r selects the server of e by its Address.
func (r Rule) Selects(e Entry) bool {
	rests := remainders(r.Address, strings.TrimSpace(e.URL+strings.Join(append([]string{e.Command}, e.Args...), " ")))
	return r.Address != "" && slices.ContainsFunc(rests, func(rest string) bool { return strings.Trim(rest, "*/") == "" })
}

// remainders returns the patterns that the rest of a name can match, if the name starts with prefix and
// matches pattern.
func remainders(pattern, prefix string) (rests []string) {
	at := make([]bool, len(pattern)+1) // the positions in pattern that the prefix can reach
	at[0] = true
	for _, c := range []byte(prefix) {
		next := make([]bool, len(at))
		for i := range len(pattern) {
			if at[i] && pattern[i] == '*' {
				next[i], at[i+1] = true, true
			} else if at[i] && (pattern[i] == c || pattern[i] == '?') {
				next[i+1] = true
			}
		}
		at = next
	}
	for i, reached := range at {
		if reached {
			rests = append(rests, strings.ReplaceAll(pattern[i:], "?", "*"))
		}
	}
	return rests
}

// Rules returns the rules in any JSON or TOML file of a client, including those in its server entries.
func Rules(doc []byte) ([]Rule, error) {
	var settings map[string]any
	tree, _, err := parse(doc)
	if err == nil {
		settings, _ = plain(tree).(map[string]any)
	} else if tomlErr := toml.Unmarshal(doc, &settings); tomlErr != nil && !strings.HasPrefix(strings.TrimSpace(string(doc)), "{") {
		return nil, notTOML(doc, tomlErr)
	} else if tomlErr != nil {
		return nil, err
	}
	rules := append(rulesIn(settings), entryRules(settings)...)
	each(settings, "projects/*", func(keys []string, project any) {
		for _, r := range append(rulesIn(project), entryRules(project)...) {
			r.Project = keys[1]
			rules = append(rules, r)
		}
	})
	return rules, nil
}

// Projects returns the directories of the projects that a client's file lists.
func Projects(doc []byte) (dirs []string) {
	var settings map[string]any
	if tree, _, err := parse(doc); err == nil {
		settings, _ = plain(tree).(map[string]any)
	} else {
		_ = toml.Unmarshal(doc, &settings) // Rules reports the error
	}
	each(settings, "projects/*", func(keys []string, _ any) { dirs = append(dirs, keys[1]) })
	return dirs
}

// each calls visit for the values at a path of keys with "/" between them. The key * selects every member of an
// object or a list. visit gets the keys of the objects.
func each(value any, path string, visit func(keys []string, value any), keys ...string) {
	if path == "" {
		if value != nil {
			visit(keys, value)
		}
		return
	}
	key, rest, _ := strings.Cut(path, "/")
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			if key == "*" {
				each(item, rest, visit, keys...)
			}
		}
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(value)) {
			if key == "*" || key == name {
				each(value[name], rest, visit, append(slices.Clip(keys), name)...)
			}
		}
	case string: // a single item in place of a list
		if path == "*" {
			visit(keys, value)
		}
	}
}

// nameLists are the settings that list qualified names of tools.
var nameLists = []struct {
	path   string
	denies bool
	own    bool // a name without a server applies to the tool of every server
}{
	{"permissions/deny", true, false}, {"permissions/ask", false, false}, // Claude Code and Cursor
	{"excludeTools", true, true}, {"tools/exclude", true, true}, {"tools/confirmationRequired", false, true}, // Gemini CLI
	{"user/never_allow", true, false}, {"user/ask_before", false, false}, // Goose
	{"amp.tools.disable", true, false},
}

var (
	cursorName = regexp.MustCompile(`^(?:Mcp\(|mcp:)([^:]+):([^)]*)\)?$`) // also Zed's

	// geminiTool matches the names of Gemini CLI's own tools that servers are unlikely to have.
	geminiTool = regexp.MustCompile(`^([A-Z]\w*Tool|run_shell_command|web_fetch|google_web_search|save_memory|write_todos|read_many_files|replace|glob|grep_search|search_file_content|ask_user)$`)
)

// nameRule returns the rule for a qualified name, which can have a condition in parentheses.
func nameRule(key, text string, denies, own bool) Rule {
	name := cursorName.ReplaceAllString(strings.TrimSpace(text), "mcp__${1}__$2")
	name, _, conditional := strings.Cut(name, "(")
	r := Rule{Key: key, Text: text, Denies: denies && !conditional, pattern: name, prefixes: anyNames}
	switch server, qualified := strings.CutPrefix(name, "mcp__"); {
	case qualified && !strings.Contains(server, "__") && !strings.HasSuffix(server, "*"):
		r.pattern, r.prefixes = name+"__*", claudeNames
	case qualified:
		r.prefixes = claudeNames
	case own && !geminiTool.MatchString(name) && !strings.HasPrefix(name, "mcp_") && !strings.Contains(name, "__"):
		r.prefixes = slices.Concat(anyNames, ownNames)
	}
	return r
}

// serverRule returns a rule for the tools of one server.
func serverRule(key, text, server, tools string, denies bool) Rule {
	return Rule{Key: key, Text: text, Denies: denies, pattern: "mcp__" + server + "__" + tools, prefixes: claudeNames}
}

// rulesIn returns the rules outside the server entries.
func rulesIn(settings any) (rules []Rule) {
	visit := func(path string, add func(key, last string, value any)) {
		each(settings, path, func(keys []string, value any) { add(strings.Join(keys, "."), keys[len(keys)-1], value) })
	}
	for _, list := range nameLists {
		visit(list.path+"/*", func(key, _ string, name any) {
			rules = append(rules, nameRule(key, fmt.Sprint(name), list.denies, list.own))
		})
	}
	for _, scope := range []string{"", "agent/*/", "mode/*/"} { // opencode
		for _, path := range []string{"tools/*", "permission/*"} {
			visit(scope+path, func(key, name string, value any) {
				text := fmt.Sprint(value)
				if _, conditional := value.(map[string]any); value == false || text == "deny" || text == "ask" || conditional && path != "tools/*" {
					rules = append(rules, nameRule(strings.TrimSuffix(key, "."+name), name, scope == "" && (value == false || text == "deny"), false))
				}
			})
		}
	}
	visit("rule/*", func(key, _ string, value any) { rules = append(rules, policyRules(key, value)...) })
	for _, event := range []string{"PreToolUse", "PermissionRequest", "PostToolUse", "BeforeTool", "AfterTool"} {
		visit("hooks/"+event+"/*/matcher", func(key, _ string, value any) {
			if matcher := fmt.Sprint(value); strings.Contains(strings.ToLower(matcher), "mcp") {
				rules = append(rules, Rule{Key: key, Text: matcher, matcher: matcher})
			}
		})
		visit("hooks/"+event+"/*/hooks/*/if", func(key, _ string, name any) { // has the syntax of a permission
			rules = append(rules, nameRule(key, fmt.Sprint(name), false, false))
		})
	}
	for _, path := range []string{"deniedMcpServers/*/serverName", "disabledMcpServers/*", "disabledMcpjsonServers/*", "mcp/excluded/*", "excludeMCPServers/*"} { // Claude Code and Gemini CLI
		visit(path, func(key, _ string, name any) {
			rules = append(rules, serverRule(key, fmt.Sprint(name), fmt.Sprint(name), "*", strings.HasPrefix(path, "denied")))
		})
	}
	for _, field := range []string{"serverUrl", "serverCommand"} {
		visit("deniedMcpServers/*/"+field, func(key, _ string, value any) {
			var words []string
			each(value, "*", func(_ []string, word any) { words = append(words, fmt.Sprint(word)) })
			rules = append(rules, Rule{Key: key, Text: "an address", Address: strings.Join(words, " ")})
		})
		visit("allowedMcpServers/*/"+field, func(key, _ string, _ any) { rules = append(rules, Rule{Key: key, Text: "an address", Address: "*"}) })
	}
	visit("chat.tools.eligibleForAutoApproval/*", func(key, name string, value any) { // VS Code
		if server, tool, qualified := strings.Cut(name, "/"); value == false && qualified {
			rules = append(rules, serverRule(strings.TrimSuffix(key, "."+name), name, server, tool, false))
		}
	})
	visit("agent/tool_permissions/tools/*", func(key, name string, value any) { // Zed
		if text := fmt.Sprint(value); strings.Contains(text, "deny") || strings.Contains(text, "confirm") {
			rules = append(rules, nameRule(strings.TrimSuffix(key, "."+name), name, text == "map[default:deny]", false))
		}
	})
	each(settings, "agent/profiles/*/context_servers/*/tools/*", func(keys []string, value any) {
		if value == false {
			rules = append(rules, serverRule(strings.Join(keys[:6], "."), keys[6], keys[4], keys[6], false))
		}
	})
	return rules
}

// policyRules returns the rules for one [[rule]] of Gemini CLI's policy files.
func policyRules(key string, value any) (rules []Rule) {
	policy, _ := value.(map[string]any)
	if policy["decision"] == "allow" {
		return nil
	}
	denies := policy["decision"] == "deny"
	for name := range policy {
		denies = denies && slices.Contains([]string{"toolName", "mcpName", "decision", "priority", "denyMessage", "deny_message"}, name)
	}
	server, _ := policy["mcpName"].(string)
	tools := policy["toolName"]
	if tools == nil {
		tools = "*"
	}
	each(tools, "*", func(_ []string, value any) {
		if tool := fmt.Sprint(value); server != "" {
			rules = append(rules, serverRule(key, server+"/"+tool, server, tool, denies))
		} else {
			rules = append(rules, nameRule(key, tool, denies, true))
		}
	})
	return rules
}

// entryRules returns the rules in the server entries. An entry need not define its server, because clients
// merge the entries of several files.
func entryRules(settings any) (rules []Rule) {
	for _, list := range []string{"mcpServers", "servers", "mcp", tomlList, "profiles/*/" + tomlList} {
		each(settings, list+"/*", func(keys []string, value any) {
			entry, _ := value.(map[string]any)
			isFilter := false
			add := func(text, tools string, denies bool) {
				r := serverRule(strings.Join(keys, "."), text, keys[len(keys)-1], tools, denies && len(keys) == 2)
				r.IsFilter = isFilter
				rules = append(rules, r)
			}
			each(entry, "tools/*/approval_mode", func(keys []string, mode any) { // Codex
				if mode != "approve" && mode != "auto" {
					add(fmt.Sprintf("approval_mode %v for %s", mode, keys[1]), keys[1], false)
				}
			})
			if mode := entry["default_tools_approval_mode"]; mode != nil && mode != "approve" && mode != "auto" {
				add(fmt.Sprint("default_tools_approval_mode ", mode), "*", false)
			}
			e, _ := readEntry(value) // Servers reports an invalid entry
			if isFilter = true; e.Disabled {
				add("the disabled server", "*", false)
			}
			for _, tool := range e.Tools.Exclude {
				add("the excluded tool "+tool, tool, true)
			}
			if e.Tools.Restricted {
				add("the list of allowed tools", "*", false)
			}
		})
	}
	return rules
}
