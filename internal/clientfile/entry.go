package clientfile

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// A members holds the keys of an entry that have not been consumed yet. Keys are matched
// case-insensitively, under any of the names that clients use. err holds the first error.
type members struct {
	remaining map[string]any
	err       error
}

// shellSyntax matches a command line that splitting at spaces would change.
var shellSyntax = regexp.MustCompile(`["'|<>]|&&|; |\{[^}]* `)

// readEntry parses an entry from any client's file.
func readEntry(value any) (Entry, error) {
	object, ok := value.(map[string]any)
	if !ok {
		return Entry{}, fmt.Errorf("the entry is %s, not a server definition", kindOf(value))
	}
	m := &members{remaining: maps.Clone(object)}
	for _, name := range []string{"transport", "command", "requestOptions"} { // some clients nest the settings under these keys
		if inner, ok := m.peek(name).(map[string]any); ok {
			m.take(name)
			m.add(inner)
		}
	}
	e := Entry{
		Transport: m.text("type", "transport"),
		URL:       m.text("httpUrl", "url", "serverUrl", "uri"),
		Dir:       m.text("cwd", "workingDirectory"),
		EnvFile:   m.text("envFile"),
	}
	command := m.texts("command", "cmd", "path")
	if args := m.texts("args"); len(command) > 0 {
		if words := strings.Fields(command[0]); len(command)+len(args) == 1 && len(words) > 1 && !strings.ContainsAny(words[0], `/\`) && !shellSyntax.MatchString(command[0]) {
			command = words // a whole command line, such as "npx -y server"
		}
		e.Command, e.Args = command[0], append(command[1:], args...)
	}
	e.Headers, _ = m.pairs("headers", "http_headers")
	e.Env, e.Unset = m.pairs("env", "environment", "envs")
	m.variables(&e)
	if m.peek("oauth") == false { // opencode: do not sign in
		m.take("oauth")
	}
	e.Tools = m.toolFilter()
	e.Disabled = m.flag("disabled", false) || !m.flag("enabled", true)
	switch strings.ToLower(e.Transport) {
	case "stdio", "local":
		if e.Command != "" {
			e.URL = ""
		}
	case "ws", "websocket":
		if strings.HasPrefix(e.URL, "http://") || strings.HasPrefix(e.URL, "https://") { // browsers also accept these for WebSocket
			e.URL = "ws" + strings.TrimPrefix(e.URL, "http")
		}
	case "":
		if path, _, _ := strings.Cut(e.URL, "?"); strings.HasSuffix(strings.TrimSuffix(path, "/"), "/sse") {
			e.Transport = "sse" // clients detect this by probing
		}
	}
	e.Unread = slices.Sorted(maps.Keys(m.remaining))
	return e, m.err
}

// variables converts Codex's references to environment variables to the ${NAME} form that JSON
// files use.
func (m *members) variables(e *Entry) {
	if name := m.text("bearer_token_env_var"); name != "" {
		e.Headers = with(e.Headers, "Authorization", "Bearer ${"+name+"}")
	}
	headers, _ := m.pairs("env_http_headers")
	for _, header := range slices.Sorted(maps.Keys(headers)) {
		if fixed, ok := e.Headers[header]; ok {
			e.Headers[header] = "${" + headers[header] + ":-" + fixed + "}"
		} else {
			e.Headers, e.Optional = with(e.Headers, header, "${"+headers[header]+"}"), append(e.Optional, header)
		}
	}
	optional := m.peek("env_vars") != nil // Goose requires its env_keys
	list, _ := m.take("env_vars", "env_keys").([]any)
	for _, v := range list {
		if table, ok := v.(map[string]any); ok {
			v = table["name"]
		}
		if name, ok := v.(string); ok {
			if _, fixed := e.Env[name]; optional && !fixed {
				e.Optional = append(e.Optional, name)
			}
			e.Env = with(e.Env, name, "${"+name+"}")
		}
	}
}

// with adds a value to m unless the name is already present. It allocates m if it is nil.
func with(m map[string]string, name, value string) map[string]string {
	if m == nil {
		m = make(map[string]string)
	}
	if _, has := m[name]; !has {
		m[name] = value
	}
	return m
}

func (m *members) add(more map[string]any) {
	for key, value := range more {
		if m.peek(key) == nil {
			m.remaining[key] = value
		}
	}
}

func (m *members) peek(name string) any {
	for key, value := range m.remaining {
		if strings.EqualFold(key, name) {
			return value
		}
	}
	return nil
}

// take removes all members with these names and returns the first non-empty value.
func (m *members) take(names ...string) (found any) {
	for _, name := range names {
		if value := m.peek(name); found == nil && value != "" {
			found = value
		}
		maps.DeleteFunc(m.remaining, func(key string, _ any) bool { return strings.EqualFold(key, name) })
	}
	return found
}

func (m *members) addTypeError(name string, value any, want string) {
	if m.err == nil {
		m.err = fmt.Errorf("%[1]q must be %[3]s, not %[2]s", name, kindOf(value), want)
	}
}

func (m *members) text(names ...string) string {
	value := m.take(names...)
	text, ok := scalar(value)
	if !ok && value != nil {
		m.addTypeError(names[0], value, "a string")
	}
	return text
}

// texts takes a list of strings. For a command, it also accepts a single string.
func (m *members) texts(names ...string) (out []string) {
	value := m.take(names...)
	if value == nil {
		return nil
	}
	if text, ok := scalar(value); ok && names[0] == "command" {
		return []string{text}
	}
	list, ok := value.([]any)
	if !ok {
		m.addTypeError(names[0], value, "a list")
	}
	for _, item := range list {
		text, ok := scalar(item)
		if !ok {
			m.addTypeError(names[0], item, "a string")
		}
		out = append(out, text)
	}
	return out
}

// pairs takes a map of strings, given as an object, a list of NAME=VALUE, or a list of objects with
// name and value. unset lists the names whose value is null.
func (m *members) pairs(names ...string) (set map[string]string, unset []string) {
	value := m.take(names...)
	object, ok := value.(map[string]any)
	if list, isList := value.([]any); isList {
		object, ok = make(map[string]any), true
		for _, item := range list {
			one, _ := item.(map[string]any)
			text, _ := item.(string)
			name, value, found := strings.Cut(text, "=")
			switch {
			case one["name"] != nil:
				object[fmt.Sprint(one["name"])] = one["value"]
			case found:
				object[name] = value
			default:
				m.addTypeError(names[0], item, "of the form NAME=VALUE")
			}
		}
	}
	if !ok && value != nil {
		m.addTypeError(names[0], value, "an object of strings")
	}
	for _, name := range slices.Sorted(maps.Keys(object)) {
		text, ok := scalar(object[name])
		switch {
		case object[name] == nil:
			unset = append(unset, name)
		case !ok:
			m.addTypeError(name, object[name], "a string")
		default:
			set = with(set, name, text)
		}
	}
	return set, unset
}

func (m *members) flag(name string, absent bool) bool {
	value := m.take(name)
	text, _ := scalar(value)
	on, err := strconv.ParseBool(text)
	if value == nil {
		return absent
	}
	if err != nil {
		m.addTypeError(name, value, "true or false")
	}
	return on
}

// scalar formats a string, number or boolean as a string.
func scalar(value any) (string, bool) {
	switch value.(type) {
	case nil, []any, map[string]any:
		return "", false
	}
	return fmt.Sprint(value), true
}

func kindOf(value any) string {
	switch value.(type) {
	case nil:
		return "null"
	case string:
		return "a string"
	case []any:
		return "a list"
	case map[string]any:
		return "an object"
	case bool:
		return "true or false"
	}
	return "a number"
}
