package administration

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// files holds the specs of documents by "KIND NAME". The name of a grant or a block is only a label.
type files map[string]spec

type spec map[string]json.RawMessage

func parseFiles(text string) (f files) {
	if err := json.Unmarshal([]byte(text), &f); err != nil {
		panic(err)
	}
	return f
}

func (f files) clone() files {
	copied := make(files)
	for id, s := range f {
		copied[id] = maps.Clone(s)
	}
	return copied
}

// set replaces members of s with those in a JSON object without its braces. The value null removes a member.
func (s spec) set(members string) {
	if err := json.Unmarshal([]byte("{"+members+"}"), &s); err != nil {
		panic(fmt.Sprint(members, ": ", err))
	}
	maps.DeleteFunc(s, func(_ string, value json.RawMessage) bool { return string(value) == "null" })
}

var declaredSecrets = []string{"mcpraft_ci_" + strings.Repeat("A", 26), "mcpraft_ci_" + strings.Repeat("B", 26)}

// write saves f as a file for apply, and returns the file's name.
func (s *sequence) write(f files) string {
	documents := []any{}
	for _, id := range slices.Sorted(maps.Keys(f)) {
		document := map[string]any{"spec": f[id]}
		kind, name, named := strings.Cut(id, " ")
		if document["kind"] = kind; named {
			document["name"] = name
		}
		documents = append(documents, document)
	}
	text, _ := json.Marshal(documents)
	hash := func(i int) string { return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(declaredSecrets[i]))) }
	day := func(n int) string { return time.Now().UTC().AddDate(0, 0, n).Format(time.DateOnly) + "T00:00:00Z" }
	s.cluster.WriteFile("files.json", strings.NewReplacer(
		"$URL", s.servers.url, "$TEAM", s.servers.teamURL, "$HASH0", hash(0), "$HASH1", hash(1), "$SOON", day(10), "$LATER", day(20), "$PAST", day(-1), "$ALICE", "corp#"+alice.user, "$BOB", "corp#"+bob.user,
	).Replace(string(text)))
	return "files.json"
}

// fieldsOf returns the JSON fields of a struct, including those of its embedded structs.
func fieldsOf(t reflect.Type) (names []string) {
	for _, f := range reflect.VisibleFields(t) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" && name != "-" {
			names = append(names, name)
		}
	}
	return names
}

// productFields returns the fields of each document kind, and those of a REST operation.
func productFields() map[string][]string {
	fields := map[string][]string{"operation": fieldsOf(reflect.TypeFor[rest.Operation]())}
	for _, k := range adminapi.DocumentKinds() {
		fields[k.Name] = fieldsOf(reflect.TypeOf(k.New()).Elem())
	}
	return fields
}

// changesOf returns the values for a random field of a kind.
func (s *sequence) changesOf(kind string) []string {
	for fields := productFields()[kind]; ; {
		if changes := values[kind][pick(s, fields)]; len(changes) > 0 {
			return changes
		}
	}
}

func TestEveryFieldIsGenerated(t *testing.T) {
	declared := slices.Concat(slices.Collect(maps.Keys(parseFiles(platformFiles))), slices.Collect(maps.Keys(parseFiles(optionalFiles))), []string{"operation"})
	for kind, fields := range productFields() {
		if !slices.ContainsFunc(declared, func(id string) bool { return strings.Fields(id)[0] == kind }) {
			t.Errorf("no file declares the kind %s", kind)
		}
		for _, field := range fields {
			if (len(values[kind][field]) > 0) == slices.Contains(strings.Fields(exempt[kind]), field) {
				t.Errorf("%s.%s must have either values or an exemption", kind, field)
			}
		}
		for _, field := range slices.Concat(slices.Collect(maps.Keys(values[kind])), strings.Fields(exempt[kind])) {
			if !slices.Contains(fields, field) {
				t.Errorf("%s has no field %s", kind, field)
			}
		}
	}
}
