package config

import (
	"iter"
	"reflect"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/notation"
)

// pathsOfKey returns the paths of all nested fields named key.
func pathsOfKey(key string) []string {
	var found []string
	for s := range sections() {
		if _, ok := fieldNamed(s.typ, key); ok && s.path != "" {
			found = append(found, under(s.path, key))
		}
	}
	return found
}

// A sectionType is a section and its path, with "*" for the names in a mapping.
type sectionType struct {
	path string
	typ  reflect.Type
}

// sections yields every section of Config, parents first.
func sections() iter.Seq[sectionType] {
	return func(yield func(sectionType) bool) { walkSections("", reflect.TypeFor[Config](), yield) }
}

func walkSections(path string, t reflect.Type, yield func(sectionType) bool) bool {
	if !yield(sectionType{path, t}) {
		return false
	}
	for _, f := range documentedFields(t) {
		at, inner := under(path, f.key), f.typ
		switch shapeOf(f.typ) {
		case named:
			at, inner = under(at, "*"), f.typ.Elem()
		case section:
		default:
			continue
		}
		if !walkSections(at, inner, yield) {
			return false
		}
	}
	return true
}

// unsupportedKeyHints holds hints for unsupported keys that users may expect from other products or
// earlier designs.
var unsupportedKeyHints = map[string]string{
	"backup.enabled":        "backups are enabled when backup.destination is set; to disable them, set backup.schedule: \"\"",
	"backup.retention_days": "use backup.retention.days",
	"snapshot":              "run mcpraft snapshot save to write a snapshot file; configure automatic backups under backup",
}

// describeUnknown returns the message and hint for an unknown key in the section at path, and
// whether its value may be secret.
func describeUnknown(path string, t reflect.Type, key string) (message, hint string, secret bool) {
	where := "at the top level"
	if path != "" {
		where = "in " + path
	}
	message = "unknown key \"" + key + "\" " + where
	if hint, ok := unsupportedKeyHints[under(path, key)]; ok {
		return message, hint, false
	}
	switch near := notation.Nearest(key, keysOf(t)); {
	case near != "":
		hint = "did you mean " + near + "?"
	case looksSecret(key):
		hint = "secrets are read from files; valid keys: " + strings.Join(keysOf(t), ", ")
	case len(pathsOfKey(key)) == 1:
		hint = "did you mean " + pathsOfKey(key)[0] + "?"
	default:
		hint = "valid keys: " + strings.Join(keysOf(t), ", ")
	}
	return message, hint, looksSecret(key)
}

// looksSecret reports whether the value of an unknown key may be a secret, so
// that an error message does not print it.
func looksSecret(key string) bool {
	key = strings.ToLower(key)
	for _, word := range []string{"token", "secret", "password", "passwd", "key", "credential"} {
		if strings.Contains(key, word) && !strings.HasSuffix(key, "_file") {
			return true
		}
	}
	return false
}
