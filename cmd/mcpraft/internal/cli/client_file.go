package cli

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// IsOwnEntry reports whether e looks like an entry written by connect or an equivalent one: it
// contains an mcpraft token or runs mcpraft stdio.
func IsOwnEntry(e clientfile.Entry) bool {
	self, err := os.Executable()
	program := strings.HasPrefix(filepath.Base(e.Command), "mcpraft") || err == nil && e.Command == self
	program = program || FirstNonEmpty(e.Args...) == "stdio" && slices.Contains(e.Args, "--config-home") // the binary had another name
	return TokenName(EntryToken(e)) != "" || program && slices.Contains(e.Args, "stdio")
}

// WrappedCommand returns the command line of the server that e runs through mcpraft stdio, or nil.
func WrappedCommand(e clientfile.Entry) []string {
	if at := slices.Index(e.Args, "--"); IsOwnEntry(e) && at > 0 && at < len(e.Args)-1 && e.Args[0] == "stdio" {
		return e.Args[at+1:]
	}
	return nil
}

// RunsOnWindows returns an error if, under WSL, path belongs to a desktop client that is not installed there.
// The Windows version of the client would not read the file.
func (a *App) RunsOnWindows(c clientfile.Client, path string) *fault.Error {
	if _, err := os.Stat(filepath.Dir(path)); err == nil || !c.Desktop || a.Getenv("WSL_DISTRO_NAME") == "" {
		return nil
	}
	return fault.New(fault.NotFound, "%s is not installed in WSL, and the Windows version does not read %s", c.Title, path)
}

// APITokenPattern matches an mcpraft API token.
var APITokenPattern = regexp.MustCompile(`mcpraft_[a-z0-9-]+_[A-Za-z0-9]+`)

// EntryToken returns the API token found anywhere in e, or "".
func EntryToken(e clientfile.Entry) string {
	texts := slices.Concat(slices.Sorted(maps.Values(e.Headers)), e.Args, slices.Sorted(maps.Values(e.Env)), []string{e.URL})
	return APITokenPattern.FindString(strings.Join(texts, "\n"))
}

// TokenName returns the name embedded in an mcpraft API token, or "" if token is not one.
func TokenName(token string) string {
	rest, ok := strings.CutPrefix(token, "mcpraft_")
	if !ok {
		return ""
	}
	name, secret, ok := strings.Cut(rest, "_")
	if !ok || secret == "" {
		return ""
	}
	return name
}

// Home returns the user's home directory, under which clients store their configuration.
func (a *App) Home() (string, error) {
	if home := a.Getenv("HOME"); home != "" {
		return home, nil
	}
	return os.UserHomeDir()
}

// FileError adds path to err.
func FileError(path string, err error) error {
	if e, ok := errors.AsType[*fault.Error](err); ok {
		e.Message = path + ": " + e.Message
		return e
	}
	if err != nil {
		return fault.New(fault.Invalid, "cannot edit %s: %v", path, err)
	}
	return nil
}
