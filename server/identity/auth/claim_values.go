package auth

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// groupMembers are the members that can name a group in an object, in order of preference. RFC
// 9068 uses value, from SCIM.
var groupMembers = []string{"value", "key", "name", "authority", "id"}

// texts returns the group names in the claim at path. If separator is not empty, it splits a
// claim that is a string. The problem describes the values that were ignored.
func (c claims) texts(path, separator string) (values []string, problem string, found bool) {
	raw, problem := c.find(path)
	if raw == nil {
		return nil, problem, false
	}
	var value any
	if err := json.Unmarshal(raw, &value); err != nil {
		return nil, "the value is not valid JSON", true
	}
	if text, ok := value.(string); ok {
		value = unpack(path, text, separator)
	}
	var names groupNames
	if list, ok := value.([]any); ok {
		for _, element := range list {
			names.add(element, true)
		}
	} else {
		names.add(value, false)
	}
	if len(names.ignored) > 0 {
		problem = kindOf(names.ignored[0])
		if more := len(names.ignored) - 1; more > 0 {
			problem += fmt.Sprintf(" (and %d more)", more)
		}
		problem += " is not a group name: configure the issuer to send strings, or specify the path of a string member"
	}
	return names.values, problem, true
}

// unpack returns the values that a string claim encodes, or text itself. Names can contain spaces
// and commas, so unpack never guesses a separator: a part of a name could be another group.
func unpack(path, text, separator string) any {
	var value any
	trimmed := strings.TrimSpace(text)
	if strings.HasPrefix(trimmed, "[") || strings.HasPrefix(trimmed, "{") {
		if (strictjson.Rules{Depth: maxTokenDepth, AllowUnknown: true}).DecodeBytes([]byte(trimmed), &value) == nil {
			return value
		}
	}
	// Amazon Cognito stores the groups of a federated user in a custom attribute, as [a, b%20c].
	cognito := strings.HasPrefix(path, "custom:") && strings.HasPrefix(trimmed, "[") && strings.HasSuffix(trimmed, "]")
	if cognito {
		text, separator = trimmed[1:len(trimmed)-1], ","
	}
	if separator == "" {
		return text
	}
	var list []any
	for name := range strings.SplitSeq(text, separator) {
		name = strings.TrimSpace(name)
		if decoded, err := url.QueryUnescape(name); cognito && err == nil {
			name = decoded
		}
		if name != "" {
			list = append(list, name)
		}
	}
	return list
}

// groupNames collects the names in a claim, and the values that are not names.
type groupNames struct {
	values  []string
	ignored []any
}

func (n *groupNames) add(value any, inArray bool) {
	switch value := value.(type) {
	case string:
		n.values = append(n.values, value)
	case map[string]any:
		n.addObject(value, inArray)
	default:
		n.ignored = append(n.ignored, value)
	}
}

// addObject adds an object that describes one group, or an object whose keys are groups.
func (n *groupNames) addObject(object map[string]any, inArray bool) {
	for _, member := range groupMembers {
		if name, ok := object[member].(string); ok {
			n.values = append(n.values, name)
			return
		}
	}
	keys := slices.Sorted(maps.Keys(object))
	// An array element such as {"team": 7, "admin": true} has attributes, not groups, as its keys.
	if inArray && slices.ContainsFunc(keys, func(key string) bool { _, ok := object[key].(map[string]any); return !ok }) {
		n.ignored = append(n.ignored, object)
		return
	}
	for _, key := range keys {
		member := false
		switch value := object[key].(type) {
		case map[string]any:
			member = true
		case []any:
			member = len(value) > 0
		case bool:
			member = value
		case nil:
		default: // a string or a number could mean "no"
			n.ignored = append(n.ignored, value)
		}
		if member {
			n.values = append(n.values, key)
		}
	}
}

// find returns the claim whose whole name is path, or else follows path as names joined by dots.
// Each name can contain dots. A path through an array of objects returns an array of the members.
func (c claims) find(path string) (raw json.RawMessage, problem string) {
	if raw, ok := c[path]; ok {
		return raw, ""
	}
	end := strings.LastIndexByte(path, '.')
	for end >= 0 && c[path[:end]] == nil {
		end = strings.LastIndexByte(path[:end], '.')
	}
	if end < 0 {
		return nil, ""
	}
	outer, rest := c[path[:end]], path[end+1:]
	var object map[string]json.RawMessage
	if json.Unmarshal(outer, &object) == nil {
		return claims(object).find(rest)
	}
	var objects []map[string]json.RawMessage
	if json.Unmarshal(outer, &objects) != nil {
		var value any
		_ = json.Unmarshal(outer, &value) // the token's JSON is valid
		return nil, fmt.Sprintf("%s is %s, so it has no member %s: specify a claim that is a string or a list of strings", path[:end], kindOf(value), rest)
	}
	var members []json.RawMessage
	for _, object := range objects {
		member, _ := claims(object).find(rest)
		var list []json.RawMessage
		if member != nil && json.Unmarshal(member, &list) != nil {
			list = []json.RawMessage{member}
		}
		members = append(members, list...)
	}
	if len(members) == 0 {
		return nil, ""
	}
	raw, _ = json.Marshal(members) // each member is valid JSON
	return raw, ""
}

// kindOf returns the type of a JSON value, for messages.
func kindOf(value any) string {
	switch value.(type) {
	case string:
		return "a string"
	case float64:
		return "a number"
	case bool:
		return "a boolean"
	case []any:
		return "a list"
	case nil:
		return "null"
	default:
		return "an object"
	}
}
