package rest

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/strictjson"
)

// A patchStep is a step of a JSON Patch or a SCIM patch, which names its field in a value. Servers can
// ignore letter case, so each member can occur several times.
type patchStep struct{ ops, paths, sources, values [][]byte }

// parsePatchStep reports whether a value has the members of a step.
func parsePatchStep(value []byte) (s patchStep, ok bool) {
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
	return s, s.ops != nil && s.paths != nil
}

// opsWithoutSource are the operations that ignore the member "from".
var opsWithoutSource = []string{"add", "remove", "replace", "test"}

// checkPatchStep rejects a step that could change or remove a constant.
func (t *Tool) checkPatchStep(s patchStep) error {
	if len(s.ops) > 1 || len(s.paths) > 1 || len(s.values) > 1 {
		return errors.New("a patch step must have only one op, path and value")
	}
	if s.sources != nil && !slices.Contains(opsWithoutSource, foldKey(text(s.ops[0]))) {
		return fmt.Errorf("the administrator has fixed %.80q, which the gateway cannot check in a moved or copied value; use add and remove", t.fixed[0].name)
	}
	path := text(s.paths[0])
	if strings.Trim(path, "/#$.[] ") == "" {
		return fmt.Errorf("the administrator has fixed %.80q, so a step cannot have the whole document as its path; patch single fields", t.fixed[0].name)
	}
	for _, key := range keysOfPath(path) {
		if _, err := t.checkKey(key, []byte("{}")); err != nil {
			return err
		}
		if err := t.checkParent(key); err != nil {
			return err
		}
		for _, value := range s.values {
			if err := t.checkFields(key, value, rejectNestedStep); err != nil {
				return err
			}
		}
	}
	return nil
}

// rejectNestedStep keeps the check linear: each level of steps would multiply the keys of a field.
func rejectNestedStep(patchStep) error {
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
	keys := []string{path, elementFilter.ReplaceAllString(path, "")}
	for _, key := range keys {
		keys = append(keys, pathPunctuation.ReplaceAllString(key, "."))
	}
	return slices.Compact(keys)
}

// checkParent rejects the key of an object that holds a constant, as tenant does for tenantId. A patch that
// replaces the object would remove the constant.
func (t *Tool) checkParent(key string) error {
	parts := nameParts(key)
	if len(parts) == 0 {
		return nil
	}
	name := t.parents[parts[len(parts)-1]]
	for _, f := range t.fixed {
		joined := strings.Join(nameParts(f.name), "")
		for end := range joined {
			if endsWithName(parts, joined[:end]) {
				name = f.name
			}
		}
	}
	if name == "" {
		return nil
	}
	return fmt.Errorf("the administrator has fixed %.80q, so a patch cannot replace or remove all of %.80q; patch its other fields", name, key)
}

// declaredParents maps the objects of a body in which the tools insert a constant to the constant's name.
// It omits collections, because a removed element leaves no object that lacks its constant.
func declaredParents(tools ...*Tool) map[string]string {
	parents := map[string]string{}
	for _, t := range tools {
		body := t.inputAt(InBody, "")
		if body == nil {
			continue
		}
		for _, constant := range body.insertions {
			last := len(constant.path) - 1
			for i := last - 1; i >= 0 && constant.path[i] != Each; i-- {
				if parts := nameParts(constant.path[i]); len(parts) > 0 {
					parents[parts[len(parts)-1]] = constant.path[last]
				}
			}
		}
	}
	return parents
}
