package clientfile

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
)

// connectionKeys are the keys of an entry that describe how to reach the server, in lower case.
var connectionKeys = strings.Fields(`
	type transport url httpurl serverurl uri requestoptions
	oauth headers http_headers env_http_headers bearer_token_env_var
	command cmd path args cwd workingdirectory env environment envs env_vars env_keys envfile`)

// Redirect is like [Client.Put], but it retains the settings of an existing entry that the client
// applies itself, such as timeouts, tool filters and approval rules.
func (c Client) Redirect(doc []byte, name string, e Entry) ([]byte, error) {
	return editPreservingEncoding(doc, func(text []byte) ([]byte, error) {
		old, err := c.format.value(text, name)
		if err != nil {
			return nil, err
		}
		settings, _ := old.(map[string]any)
		maps.DeleteFunc(settings, isConnectionKey)
		return c.format.putWith(text, name, e, settings)
	})
}

func isConnectionKey(key string, _ any) bool {
	return slices.Contains(connectionKeys, strings.ToLower(key))
}

// RedirectCommand is like [Client.Redirect], for an entry that runs the command line. The entry gets the
// variables and the directory of the same entry in the document from, exactly as they are written there.
func (c Client) RedirectCommand(doc, from []byte, name string, line []string) ([]byte, error) {
	source, err := savedfile.Text(from)
	if err != nil {
		return nil, unread(err)
	}
	original, err := c.format.value(source, name)
	if err != nil {
		return nil, err
	}
	return editPreservingEncoding(doc, func(text []byte) ([]byte, error) {
		old, err := c.format.value(text, name)
		if err != nil {
			return nil, err
		}
		settings, _ := old.(map[string]any)
		maps.DeleteFunc(settings, isConnectionKey)
		members, _ := original.(map[string]any)
		for key, value := range members {
			if settings != nil && isConnectionKey(key, nil) && !slices.Contains([]string{"command", "cmd", "path", "args"}, strings.ToLower(key)) {
				settings[key] = value
			}
		}
		return c.format.putWith(text, name, Entry{Command: line[0], Args: line[1:]}, settings)
	})
}

// Reconnect returns doc with the entry name connected to the same server as the entry source of the document
// from, which belongs to the client of. Like [Client.Redirect], it retains the other settings of the entry.
func (c Client) Reconnect(doc []byte, name string, of Client, from []byte, source string) ([]byte, error) {
	e, _, err := of.Get(from, source)
	if err != nil {
		return nil, err
	}
	if of.Name != c.Name { // the keys differ
		return c.Redirect(doc, name, e)
	}
	from, _ = savedfile.Text(from) // Get has read it
	original, _ := of.format.value(from, source)
	return editPreservingEncoding(doc, func(text []byte) ([]byte, error) {
		old, err := c.format.value(text, name)
		if err != nil {
			return nil, err
		}
		entry, _ := original.(map[string]any)
		maps.DeleteFunc(entry, func(key string, _ any) bool { return !isConnectionKey(key, nil) })
		settings, _ := old.(map[string]any)
		for key, value := range settings {
			if entry != nil && !isConnectionKey(key, nil) {
				entry[key] = value
			}
		}
		return c.format.putValue(text, name, entry)
	})
}

// Copy returns doc with the named entry of the document from, including its comments and unknown
// keys. If doc is nil, the result is a document with only that entry.
func (c Client) Copy(doc, from []byte, name string) ([]byte, error) {
	source, err := savedfile.Text(from)
	if err != nil {
		return nil, unread(err)
	}
	after, err := editPreservingEncoding(doc, func(text []byte) ([]byte, error) { return c.format.copy(text, source, name) })
	if err == nil && !c.Same(after, from, name) {
		return nil, fault.New(fault.Unsupported, "cannot edit server %q: it is not one contiguous table", name)
	}
	return after, err
}

// Same reports whether two valid documents have the same entry under name, or both have none. It
// ignores formatting and the order of keys, which clients change when they save the file.
func (c Client) Same(a, b []byte, name string) bool {
	var values [2]any
	for i, doc := range [][]byte{a, b} {
		text, err := savedfile.Text(doc)
		if err == nil {
			values[i], err = c.format.value(text, name)
		}
		if err != nil {
			return false
		}
	}
	return reflect.DeepEqual(values[0], values[1])
}
