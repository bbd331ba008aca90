package config

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/strictyaml"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/internal/text/shell"
)

// ReadCommands reads a command file, which has the same format as upstreams.commands. The file must
// not be writable by other users, because they could then run programs as this user. If it does not
// exist, the error matches fs.ErrNotExist.
func ReadCommands(name string) (map[string]Command, error) {
	info, err := os.Stat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, err
	case err != nil:
		return nil, fileFault(err)
	}
	if info.Mode().Perm()&0o022 != 0 {
		return nil, fault.New(fault.Forbidden, "%s is writable by other users (mode %04o)", name, info.Mode().Perm()).
			WithHint("chmod go-w %s", shell.Quote(name))
	}
	if info.Size() > maxFileBytes {
		return nil, fault.New(fault.TooLarge, "%s has %d bytes, the limit for a command file is %d", name, info.Size(), maxFileBytes)
	}
	text, err := savedfile.Read(name, maxFileBytes)
	if err != nil {
		return nil, fileFault(err)
	}
	var commands map[string]Command
	if err := (strictyaml.Rules{AllowEmpty: true, Switches: []string{"level"}, ListWords: []string{networkNone, networkAny}}).Unmarshal(text, &commands); err != nil {
		return nil, strictyaml.Fault(name, err)
	}
	if len(commands) > record.MaxCommands {
		return nil, fault.New(fault.Invalid, "%s defines %d commands, the limit is %d", name, len(commands), record.MaxCommands)
	}
	var errs []error
	for _, key := range slices.Sorted(maps.Keys(commands)) {
		errs = append(errs, validCommand(key, commands[key]))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, fault.New(fault.Invalid, "%s: %w", name, err)
	}
	return commands, nil
}

func validCommand(key string, c Command) error {
	if err := errors.Join(record.ValidCommand(key), c.Validate()); err != nil {
		return fmt.Errorf("command %q: %w", key, err)
	}
	return nil
}

// AddCommand adds or replaces a command in a command file and returns the previous command, or nil.
// write must replace the file atomically, so that readers never see a partial file.
func AddCommand(name, key string, c Command, write func(path string, text []byte) error) (former *Command, err error) {
	if err := validCommand(key, c); err != nil {
		return nil, fault.New(fault.Invalid, "%s", err)
	}
	err = editCommands(name, write, func(commands map[string]Command) error {
		if old, ok := commands[key]; ok {
			former = &old
		}
		commands[key] = c
		if len(commands) > record.MaxCommands {
			return fault.New(fault.Quota, "%s already has %d commands, the maximum", name, record.MaxCommands)
		}
		return nil
	})
	return former, err
}

// RemoveCommand removes a command from a command file, if present.
func RemoveCommand(name, key string, write func(path string, text []byte) error) error {
	if commands, err := ReadCommands(name); errors.Is(err, fs.ErrNotExist) || err == nil && !has(commands, key) {
		return nil
	}
	return editCommands(name, write, func(commands map[string]Command) error {
		delete(commands, key)
		return nil
	})
}

func has(commands map[string]Command, key string) bool {
	_, ok := commands[key]
	return ok
}

// editCommands applies edit to a command file under a lock, so that concurrent edits are not lost.
// It does not modify a file that ReadCommands rejects, because nodes would reject the whole file
// too.
func editCommands(name string, write func(path string, text []byte) error, edit func(map[string]Command) error) error {
	dir, err := os.Open(filepath.Dir(name))
	if err != nil {
		return fileFault(err)
	}
	defer dir.Close() // releases the lock
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX); err != nil {
		return fileFault(err)
	}
	commands, err := ReadCommands(name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if commands == nil {
		commands = make(map[string]Command)
	}
	if err := edit(commands); err != nil {
		return err
	}
	text, err := strictyaml.Marshal(commands)
	if err != nil {
		return err
	}
	return write(name, text)
}
