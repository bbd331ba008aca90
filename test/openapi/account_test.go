package openapi

import (
	"cmp"
	"encoding/json"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/server/upstreams/openapi"
)

// checkAccounts checks that every input that a JSON description declares is sent, fixed, or reported as
// dropped. It reads the description without the converter.
func checkAccounts(t *testing.T, path string, r *openapi.Result) {
	var root map[string]any
	if data, _ := os.ReadFile(path); json.Unmarshal(data, &root) != nil {
		return
	}
	ambiguous := map[string]bool{} // paths that also have a query or a fragment, which can be dropped
	for key := range resolve(root, root["paths"]) {
		if at := strings.IndexAny(key, "?#"); at >= 0 {
			ambiguous[key[:at]] = true
		}
	}
	for _, tool := range r.Tools {
		method, template, _ := strings.Cut(tool.Operation.Request, " ")
		item := resolve(root, resolve(root, root["paths"])[template]) // nil if the template was rewritten
		operation := resolve(root, item[strings.ToLower(method)])
		if operation == nil || strings.Contains(template, "?") || ambiguous[template] {
			continue
		}
		own, _ := operation["parameters"].([]any)
		shared, _ := item["parameters"].([]any)
		for _, declared := range slices.Concat(own, shared) {
			p := resolve(root, declared)
			in, _ := p["in"].(string)
			if name, _ := p["name"].(string); in != "" && !isAccounted(&tool, in, name) {
				t.Errorf("%s: %s does not account for %q in the %s", path, tool.Operation.Name, name, in)
			}
		}
		if len(resolve(root, resolve(root, operation["requestBody"])["content"])) > 0 && !isAccounted(&tool, rest.InBody, "") {
			t.Errorf("%s: %s does not account for its body", path, tool.Operation.Name)
		}
	}
}

// isAccounted reports whether the tool does with an input what its account says.
func isAccounted(tool *openapi.Tool, in, name string) bool {
	at := slices.IndexFunc(tool.Inputs, func(i openapi.Input) bool { return i.In == in && rest.SameParameter(in, i.Name, name) })
	if at < 0 {
		return false
	}
	switch input := tool.Inputs[at]; {
	case input.Fate == openapi.Fixed:
		return in == rest.InHeader // without constants and credentials, only the gateway's own headers are
	case input.Fate == openapi.Dropped:
		quoted := strconv.Quote(strings.Join(strings.Fields(input.Name), " "))
		return slices.ContainsFunc(tool.Warnings, func(w string) bool {
			return strings.Contains(w, quoted) || in == rest.InBody && strings.Contains(w, "body")
		})
	}
	for argument, a := range tool.Operation.Arguments {
		if a.In == in && rest.SameParameter(in, cmp.Or(a.Name, argument), name) || in == "querystring" && a.In == rest.InQuery {
			return true
		}
		if in == "formData" && a.In == rest.InBody && (!rest.IsName(name) || strings.Contains(string(a.Schema), strconv.Quote(name))) {
			return true
		}
	}
	return false
}

// resolve follows local references, and returns nil unless they lead to an object.
func resolve(root map[string]any, value any) map[string]any {
	object, _ := value.(map[string]any)
	for range 10 {
		reference, ok := object["$ref"].(string)
		if !ok {
			return object
		}
		object = root
		for _, name := range strings.Split(reference, "/")[1:] {
			object, _ = object[strings.NewReplacer("~1", "/", "~0", "~").Replace(name)].(map[string]any)
		}
	}
	return nil
}
