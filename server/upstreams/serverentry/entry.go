// Package serverentry converts an entry of an MCP registry (server.json) to the URL or the program of
// an upstream. An entry is untrusted input. The package performs no I/O, and never reads the
// environment. Call [Parse], and then [Entry.Plan].
package serverentry

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/modelcontextprotocol/registry/pkg/model"
	"golang.org/x/mod/semver"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
)

// MaxBytes limits the size of an entry.
const MaxBytes = 1 << 20

const maxVariants = 64

// An Entry is one version of a server.
type Entry struct {
	Name, Version      string
	Title, Description string
	Status             model.Status // "" if the registry reports none
	StatusMessage      string
	Digest             string // of the remotes and packages, which determine what runs

	variants []Variant
}

// Parse decodes a server.json document, or a registry's response that contains one. It ignores unknown
// fields, and a malformed remote or package makes only that variant unusable.
func Parse(data []byte) (*Entry, error) {
	if len(data) > MaxBytes {
		return nil, invalid("it has %d bytes, and the limit is %d", len(data), MaxBytes)
	}
	type document struct {
		Name, Version, Title, Description string
		Status                            model.Status // older schemas have it here
		Remotes, Packages                 []any
	}
	var response struct {
		document
		Server *document
		Meta   struct { // unlike v0.ResponseMeta, it accepts timestamps in any format
			Official *struct {
				Status        model.Status
				StatusMessage *string
			} `json:"io.modelcontextprotocol.registry/official"`
		} `json:"_meta"`
	}
	if err := json.Unmarshal(data, &response); err != nil {
		return nil, invalid("%s", Line(err.Error()))
	}
	d := cmp.Or(response.Server, &response.document)
	switch {
	case !record.IsEntryName(d.Name):
		return nil, invalid("name %.80q must have the form com.example/tracker", d.Name)
	case !record.IsEntryVersion(d.Version):
		return nil, invalid("version %.80q must be an exact version", d.Version)
	case len(d.Remotes)+len(d.Packages) > maxVariants:
		return nil, invalid("it has more than %d remotes and packages", maxVariants)
	}
	e := &Entry{Name: d.Name, Version: d.Version, Title: Line(d.Title), Description: Line(d.Description), Status: d.Status}
	if official := response.Meta.Official; official != nil {
		e.Status = cmp.Or(official.Status, e.Status)
		if official.StatusMessage != nil {
			e.StatusMessage = Line(*official.StatusMessage)
		}
	}
	digest := sha256.New()
	for i, value := range slices.Concat(d.Remotes, d.Packages) {
		text, _ := json.Marshal(normalize(value, false)) // it was just decoded
		digest.Write(text)
		if i < len(d.Remotes) {
			e.variants = append(e.variants, remoteVariant(text))
		} else {
			e.variants = append(e.variants, packageVariant(text))
		}
		e.variants[i].Number = i + 1
	}
	e.Digest = fmt.Sprintf("sha256:%x", digest.Sum(nil))
	return e, nil
}

func invalid(format string, args ...any) error {
	return fault.New(fault.Invalid, "invalid entry: "+format, args...).WithHint("%s", manualHint)
}

const manualHint = "to add the server manually, run: mcpraft upstreams add NAME URL, or mcpraft upstreams add NAME -- PROGRAM"

// normalize converts the snake_case fields of older schemas, and removes empty fields. Stored digests
// depend on the result, which stays the same if a registry changes how it encodes an entry. The keys of
// value are names of variables if named is set.
func normalize(value any, named bool) any {
	switch value := value.(type) {
	case []any:
		for i, item := range value {
			value[i] = normalize(item, false)
		}
	case map[string]any:
		fields := make(map[string]any, len(value))
		for _, key := range slices.Sorted(maps.Keys(value)) {
			if named {
				fields[key] = normalize(value[key], false)
			} else if field := normalize(value[key], key == "variables"); !isEmpty(field) {
				fields[camelCase(key)] = field
			}
		}
		return fields
	}
	return value
}

func isEmpty(value any) bool {
	switch value := value.(type) {
	case []any:
		return len(value) == 0
	case map[string]any:
		return len(value) == 0
	}
	return value == nil || value == "" || value == false
}

func camelCase(name string) string {
	words := strings.Split(name, "_")
	for i, word := range words {
		if i > 0 && word != "" {
			words[i] = strings.ToUpper(word[:1]) + word[1:]
		}
	}
	return strings.Join(words, "")
}

// Line returns untrusted text as one printable line of at most record.MaxReason bytes.
func Line(text string) string {
	return safetext.Truncate(safetext.Escape(strings.Join(strings.Fields(text), " ")), record.MaxReason, "…")
}

// IsNewer reports whether a registry's latest version replaces pinned. The latest version can be older,
// after a deletion. A registry ranks semantic versions above all others, which it orders by publication.
// Versions such as 2.0 are also compared by their numbers, unless the other version has no such form.
func IsNewer(latest, pinned string) bool {
	a, b := "v"+strings.TrimPrefix(latest, "v"), "v"+strings.TrimPrefix(pinned, "v")
	if strings.Contains(a, ".") && strings.Contains(b, ".") && semver.IsValid(a) && semver.IsValid(b) {
		return latest != pinned && semver.Compare(a, b) >= 0
	}
	return latest != pinned && semver.Compare(semantic(latest), semantic(pinned)) >= 0
}

// semantic returns version in the form of package semver, or "" unless it has three numbers.
func semantic(version string) string {
	v := "v" + strings.TrimPrefix(version, "v")
	if strings.Count(v, ".") < 2 { // package semver accepts v1 and v1.2
		return ""
	}
	return v
}
