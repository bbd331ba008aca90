package packages

import (
	"context"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
)

const callTimeout = 3 * time.Minute

// A behavior is what a client sees of a server.
type behavior struct {
	tools  map[string]string // the definitions as JSON, by name
	result string            // of the server's call, as JSON
}

// A view is a session in which the names of a server's tools have a prefix.
type view struct {
	*mcp.ClientSession
	prefix string
}

// observe lists the tools of a server and makes its call, which must do its work.
func (w *world) observe(t *testing.T, v view, s server) behavior {
	b := behavior{tools: make(map[string]string)}
	for tool, err := range v.Tools(t.Context(), nil) {
		check(t, err)
		name, ok := strings.CutPrefix(tool.Name, v.prefix)
		if !ok {
			continue
		}
		b.tools[name] = encode(t, mcp.Tool{
			Title:        tool.Title,
			Description:  tool.Description,
			InputSchema:  tool.InputSchema,
			OutputSchema: tool.OutputSchema,
			Annotations:  tool.Annotations,
		})
	}
	b.result = w.mustCall(t, v, s.call)
	if s.varies != "" {
		b.result = regexp.MustCompile(s.varies).ReplaceAllString(b.result, "VARIES")
	}
	return b
}

// prepare makes the calls that write the data of a server.
func (w *world) prepare(t *testing.T, v view, s server) {
	for _, call := range s.prepare {
		w.mustCall(t, v, call)
	}
}

// mustCall returns the content and the structured content of a successful call.
func (w *world) mustCall(t *testing.T, v view, call toolCall) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), callTimeout)
	defer cancel()
	result, err := v.CallTool(ctx, &mcp.CallToolParams{Name: v.prefix + call.tool, Arguments: json.RawMessage(w.fill(call.arguments))})
	if err != nil {
		t.Fatalf("cannot call %s: %v", call.tool, err)
	}
	text := encode(t, []any{result.Content, result.StructuredContent})
	if result.IsError || !strings.Contains(text, call.want) {
		t.Fatalf("%s failed, or did not return %q: %s", call.tool, call.want, text)
	}
	return text
}

func encode(t *testing.T, value any) string {
	text, err := json.Marshal(value)
	check(t, err)
	return string(text)
}

// compare reports each difference between the cluster and the launcher that s does not declare.
func compare(t *testing.T, s server, cluster, launcher behavior) {
	extra := onlyIn(cluster, launcher)
	var missing, renamed []string
	for _, name := range onlyIn(launcher, cluster) {
		twin := slices.IndexFunc(extra, func(other string) bool { return cluster.tools[other] == launcher.tools[name] })
		if twin < 0 {
			missing = append(missing, name)
			continue
		}
		renamed = append(renamed, name)
		extra = slices.Delete(extra, twin, twin+1)
	}
	if !slices.Equal(extra, s.extraTools) {
		t.Errorf("only the cluster has the tools %q, want %q", extra, s.extraTools)
	}
	if !slices.Equal(missing, s.missingTools) {
		t.Errorf("only the launcher has the tools %q, want %q", missing, s.missingTools)
	}
	if !slices.Equal(renamed, s.renamedTools) {
		t.Errorf("the cluster renames the tools %q, want %q", renamed, s.renamedTools)
	}

	for name, want := range launcher.tools {
		got, ok := cluster.tools[name]
		if ok && !differsBy(got, want, s.insertions[name]) {
			t.Errorf("the tool %s does not differ by exactly %q:\ncluster:  %s\nlauncher: %s", name, s.insertions[name], got, want)
		}
	}
	for name := range s.insertions {
		if _, ok := launcher.tools[name]; !ok {
			t.Errorf("the server no longer has the tool %s; update the table and the guide", name)
		}
	}

	asExpected := cluster.result == launcher.result
	if s.otherResult != "" {
		asExpected = strings.Contains(cluster.result, s.otherResult) && !strings.Contains(launcher.result, s.otherResult)
	}
	if !asExpected {
		t.Errorf("the results do not compare as the table expects:\ncluster:  %s\nlauncher: %s", cluster.result, launcher.result)
	}
}

// onlyIn returns the sorted names of the tools that b has and other lacks.
func onlyIn(b, other behavior) []string {
	var names []string
	for name := range b.tools {
		if _, ok := other.tools[name]; !ok {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// differsBy reports whether got is want with one insertion, which can be empty.
func differsBy(got, want, insertion string) bool {
	if insertion == "" {
		return got == want
	}
	for i := range len(got) {
		rest, found := strings.CutPrefix(got[i:], insertion)
		if found && got[:i]+rest == want {
			return true
		}
	}
	return false
}
