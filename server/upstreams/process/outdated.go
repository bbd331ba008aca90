package process

import (
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
	"unique"

	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

const (
	// sharedFor is how long other children reuse a look at the node's files. Callers poll every second.
	sharedFor = 500 * time.Millisecond

	maxShared = 4096 // results of one kind
)

// fileChecks holds the recent looks at the files that make a child outdated. All children of a command depend on
// the same files, so a node reads them once for each command.
type fileChecks struct {
	secrets  sharedResults[confine.SecretFiles]
	volumes  sharedResults[[]string]
	envFiles sharedResults[envFile]
}

// A checkKey names the files of a check. It is cheap to hash, although the list can be long.
type checkKey = unique.Handle[string]

type sharedResults[T any] struct {
	mu      sync.Mutex
	results map[checkKey]sharedResult[T]
}

type sharedResult[T any] struct {
	value T
	at    time.Time
}

// get returns a recent result of read for key. It never returns a result from before the time since.
func (s *sharedResults[T]) get(key checkKey, since time.Time, read func() T) T {
	s.mu.Lock()
	defer s.mu.Unlock()
	result, ok := s.results[key]
	if ok && result.at.After(since) && time.Since(result.at) < sharedFor {
		return result.value
	}
	if s.results == nil || len(s.results) >= maxShared {
		s.results = make(map[checkKey]sharedResult[T])
	}
	result.at = time.Now()
	result.value = read()
	s.results[key] = result
	return result.value
}

// forgetUnused drops the results that no child has asked for lately. They can hold secrets.
func (s *sharedResults[T]) forgetUnused() {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.results, func(_ checkKey, result sharedResult[T]) bool { return time.Since(result.at) > time.Minute })
}

// SandboxOutdated reports whether an update to a Kubernetes volume has replaced files that the child's
// sandbox granted individually. Only a new process can read the new files.
func (p *Process) SandboxOutdated() bool { return p.volumesChanged() }

// CanReadSecret reports whether a protected file was replaced with a file that the child can read.
// Only one goroutine may call it.
func (p *Process) CanReadSecret() bool { return p.exposesSecret() }

// watchVolumes returns the function behind SandboxOutdated. Call it before the child starts.
func (f *fileChecks) watchVolumes(c *Command) func() bool {
	policy := &c.Sandbox
	used := c.namedPaths()
	read := func() []string { return policy.VolumeVersions(used) }
	granted := read()
	since := time.Now()
	key := keyOf([]string{string(policy.Level)}, policy.Protected.Secret, policy.Read, policy.Write, used)
	return func() bool { return !slices.Equal(granted, f.volumes.get(key, since, read)) }
}

// watchSecrets returns the function behind CanReadSecret.
func (f *fileChecks) watchSecrets(c *Command, sandbox *confine.Sandbox) func() bool {
	protected := &c.Sandbox.Protected
	since := time.Now()
	key := keyOf(protected.Secret)
	var hidden confine.SecretFiles // the last files that the sandbox was found to hide
	return func() bool {
		files := f.secrets.get(key, since, protected.SecretFiles)
		if !files.Equal(hidden) && sandbox.Exposes(files) {
			return true
		}
		hidden = files
		return false
	}
}

func keyOf(lists ...[]string) checkKey {
	var key strings.Builder
	for _, list := range lists {
		key.WriteString(strings.Join(list, "\x00"))
		key.WriteString("\x00\x00")
	}
	return unique.Make(key.String())
}

// An envFile is the content of a file in Command.EnvFiles.
type envFile struct {
	value string // "" if the file is empty, or not a regular file
	err   error
}

func readEnvFile(name string) envFile {
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return envFile{} // reading a named pipe would block
	}
	value, err := readValue(name)
	return envFile{value: value, err: err}
}

// WatchEnvFiles returns a function to poll, which reports whether the command's EnvFiles hold other
// values than the child received. It compares contents, so it does not matter how a file is replaced.
//
// An update can be incomplete. New values therefore count only if two consecutive polls agree, and not
// while a file is unreadable. A file that has become empty is not a change.
func (p *Process) WatchEnvFiles() (changed func() bool) {
	received := p.env[len(p.env)-len(p.envFiles):]
	polled := time.Now()
	var last []string
	var warn sync.Once
	return func() bool {
		since := polled
		defer func() { polled = time.Now() }()
		before := last
		last = nil
		now := slices.Clone(received)
		for i, pair := range p.envFiles {
			key, name, _ := strings.Cut(pair, "=")
			file := p.runner.checks.envFiles.get(unique.Make(name), since, func() envFile { return readEnvFile(name) })
			if file.err != nil {
				warn.Do(func() { p.log.Say("mcpraft: changes to env_files wait until the file of " + key + " is readable") })
				return false
			}
			if file.value != "" {
				now[i] = key + "=" + file.value
			}
		}
		last = now
		return !slices.Equal(now, received) && slices.Equal(now, before)
	}
}
