package rest

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// A patchStep is a step of a JSON Patch or a SCIM patch, which names its field in a value. Servers can
// ignore letter case, so each member can occur several times.
type patchStep struct{ ops, paths, sources, values [][]byte }

func (t *Tool) isPatch() bool { return t.operation.Method() == http.MethodPatch }

// parsePatchStep reports whether a value has the members of a step.
func (t *Tool) parsePatchStep(value []byte) (s patchStep, ok bool) {
	for m := range strictjson.Members(value) {
		switch foldKey(text(m.Name)) {
		case "op":
			s.ops = append(s.ops, m.Value)
		case "path":
			s.paths = append(s.paths, m.Value)
		case "from":
			s.sources = append(s.sources, m.Value)
		case "value":
			s.values = append(s.values, m.Value)
		}
	}
	return s, s.ops != nil && (s.paths != nil || s.values != nil && t.isPatch())
}

var opsWithValue = []string{"add", "replace", "test"}

// checkPatchStep rejects a step that could change or remove a constant.
func (t *Tool) checkPatchStep(s patchStep) error {
	if len(s.ops) > 1 || len(s.paths) > 1 || len(s.values) > 1 {
		return errors.New("a patch step must have only one op, path and value")
	}
	op, value := foldKey(text(s.ops[0])), []byte("null")
	if s.values != nil && slices.Contains(opsWithValue, op) {
		value = s.values[0]
	} else if s.sources != nil && op != "remove" {
		return fmt.Errorf("the administrator has fixed %.80q, which the gateway cannot check in a moved or copied value; use add and remove", t.fixed[0].name)
	}
	values := append(s.values, value) // an unknown operation can write its value, or remove the field
	for _, value := range slices.CompactFunc(values, bytes.Equal) {
		if s.paths != nil && !isNull(s.paths[0]) {
			if err := t.checkWrite(text(s.paths[0]), value); err != nil {
				return err
			}
			continue
		}
		for m := range strictjson.Members(value) { // in SCIM, each name is then a path
			if err := t.checkWrite(text(m.Name), m.Value); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkWrite checks the value that a step writes at a path. A removal writes null.
func (t *Tool) checkWrite(path string, value []byte) error {
	if strings.Trim(path, "/#$.[] ") == "" {
		return fmt.Errorf("the administrator has fixed %.80q, so a step cannot have the whole document as its path; patch single fields", t.fixed[0].name)
	}
	for _, key := range keysOfPath(path) {
		if err := t.checkFixed(key, value, rejectNestedStep); err != nil {
			return err
		}
		if err := t.parents.check(key, value); err != nil {
			return err
		}
	}
	return nil
}

// rejectNestedStep keeps the check linear: each level of steps would multiply the keys of a field. An object
// that names no field is data, such as a stored filter.
func rejectNestedStep(s patchStep) error {
	if s.paths == nil && s.values[0][0] != '{' {
		return nil
	}
	return errors.New("the value of a patch step must not contain another step")
}

var (
	elementFilter   = regexp.MustCompile(`(?s)\[.*\]`)
	pathPunctuation = regexp.MustCompile(`[^\pL\pN_-]+`)
)

// keysOfPath returns the keys for which a server could take the path of a step. A SCIM filter can name a
// field, or separate the parts of a field's name.
func keysOfPath(path string) []string {
	path = pointerText.Replace(unescape(path))
	if array, appends := strings.CutSuffix(path, "/-"); appends {
		path = array + "/0"
	}
	keys := []string{path, elementFilter.ReplaceAllString(path, "")}
	for _, key := range keys {
		keys = append(keys, pathPunctuation.ReplaceAllString(key, "."))
	}
	return slices.Compact(keys)
}
