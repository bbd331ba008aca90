package notation

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
)

// RetypeHint is the hint for a name that contains an unexpected character.
const RetypeHint = "remove the character, or type the name again instead of pasting it"

var namePath = regexp.MustCompile(`\.(subject|(subjects|who|on|resources|scopes|fields|visible_to)\[\d+\])$`)

// IsNamePath reports whether the value at a path such as spec.on[0] is a name that a rule compares
// exactly.
func IsNamePath(path string) bool { return namePath.MatchString(path) }

// CheckNewNames applies CheckName to the names in the JSON spec of an object. It ignores the names
// that the stored spec has too, so that an export can always be applied. stored can be nil.
func CheckNewNames(spec, stored []byte) error {
	var known map[string]bool
	for _, name := range namesIn(spec) {
		err := CheckName(name.text)
		if err == nil {
			continue
		}
		if known == nil {
			known = NamesIn(stored)
		}
		if !known[name.text] {
			return fmt.Errorf("invalid %s: %w", name.path, err)
		}
	}
	return nil
}

// NamesIn returns the set of names in the JSON spec of an object.
func NamesIn(spec []byte) map[string]bool {
	set := make(map[string]bool)
	for _, name := range namesIn(spec) {
		set[name.text] = true
	}
	return set
}

type specName struct {
	path string
	text string
}

func namesIn(spec []byte) []specName {
	var value map[string]any
	if json.Unmarshal(spec, &value) != nil {
		return nil
	}
	delete(value, "operations") // an API chooses their keys
	return appendNames(nil, "spec", value)
}

func appendNames(names []specName, path string, value any) []specName {
	switch v := value.(type) {
	case string:
		if IsNamePath(path) {
			names = append(names, specName{path, v})
		}
	case []any:
		for i, item := range v {
			names = appendNames(names, fmt.Sprintf("%s[%d]", path, i), item)
		}
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			names = appendNames(names, path+"."+key, v[key])
		}
	}
	return names
}
