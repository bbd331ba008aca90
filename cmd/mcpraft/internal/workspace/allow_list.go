package workspace

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/clientfile"
)

// Claude Code's lists allow and deny servers by serverName, serverUrl or serverCommand. The lists of all files
// add up, and a denial wins.
const (
	allowedServers = "allowedMcpServers"
	deniedServers  = "deniedMcpServers"
)

// A listVerdict is the effect of those lists on an entry. It is zero if the client loads the entry.
type listVerdict struct {
	setting, path string
	unsure        bool // a rule has a variable or an unknown form
}

// checkLists applies the lists in files to e.
func checkLists(files []switchFile, e clientfile.Named) (verdict listVerdict) {
	onlyManaged := slices.ContainsFunc(files, func(f switchFile) bool {
		return isManaged(f.path) && at(f.settings, "allowManagedMcpServersOnly") == true
	})
	var allowed []any
	var limiting listVerdict
	for _, f := range files {
		denied, _ := at(f.settings, deniedServers).([]any)
		if slices.ContainsFunc(denied, func(rule any) bool { return at(rule, "serverName") == e.Name || matchesAddress(rule, e.Entry) }) {
			return listVerdict{setting: deniedServers, path: f.path}
		} else if slices.ContainsFunc(denied, isUnclear) {
			verdict = listVerdict{deniedServers, f.path, true}
		}
		if rules, ok := at(f.settings, allowedServers).([]any); ok && (!onlyManaged || isManaged(f.path)) {
			allowed, limiting = append(allowed, rules...), listVerdict{setting: allowedServers, path: f.path}
		}
	}
	key, _ := addressRule(e.Entry)
	byAddress := slices.ContainsFunc(allowed, func(rule any) bool { return at(rule, key) != nil }) // a name then does not count
	if limiting.setting == "" || slices.ContainsFunc(allowed, func(rule any) bool {
		return matchesAddress(rule, e.Entry) || !byAddress && at(rule, "serverName") == e.Name
	}) {
		return verdict
	}
	limiting.unsure = slices.ContainsFunc(allowed, isUnclear)
	return limiting
}

func isManaged(path string) bool {
	return strings.Contains(path, "managed-settings") || filepath.Base(path) == "remote-settings.json"
}

// addressRule returns the key and the value of the rule that selects e by its address.
func addressRule(e clientfile.Entry) (key string, value any) {
	if e.URL != "" {
		return "serverUrl", e.URL
	}
	return "serverCommand", append([]string{e.Command}, e.Args...)
}

// ruleText returns the rule that allows e, as JSON.
func ruleText(e clientfile.Entry) string {
	key, value := addressRule(e)
	text, _ := json.Marshal(map[string]any{key: value}) // strings always encode
	return string(text)
}

// isUnclear reports whether only the client can evaluate rule.
func isUnclear(rule any) bool {
	return strings.Contains(fmt.Sprint(rule), "${") || at(rule, "serverName") == nil && at(rule, "serverUrl") == nil && at(rule, "serverCommand") == nil
}

// matchesAddress reports whether rule has exactly the command line of e, or a pattern for its URL.
func matchesAddress(rule any, e clientfile.Entry) bool {
	if e.URL == "" {
		line, _ := at(rule, "serverCommand").([]any)
		return slices.Equal(cli.Map(line, func(word any) string { return fmt.Sprint(word) }), append([]string{e.Command}, e.Args...))
	}
	pattern, _ := at(rule, "serverUrl").(string)
	origin, path := splitURL(pattern)
	if path == "" {
		path = "*"
	}
	ownOrigin, ownPath := splitURL(e.URL)
	return pattern != "" && matchesWildcards(origin, ownOrigin) && matchesWildcards(path, ownPath)
}

// splitURL splits a URL or a pattern before its path. The case of a host and a final dot do not matter.
func splitURL(text string) (origin, path string) {
	parts := urlParts.FindStringSubmatch(text)
	return strings.TrimSuffix(strings.ToLower(parts[1]), "."), parts[2]
}

var urlParts = regexp.MustCompile(`(?s)^((?:[^/]*://)?[^/]*)(.*)$`)

func matchesWildcards(pattern, text string) bool {
	matched, _ := regexp.MatchString("^"+strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*")+"$", text) // invalid UTF-8 matches nothing
	return matched
}
