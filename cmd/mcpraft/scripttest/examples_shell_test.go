package scripttest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/itchyny/gojq"
	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/interp"
	"mvdan.cc/sh/v3/syntax"
)

// An interpreter runs shell command lines in this process. It starts no programs, so an example that
// contains reboot or kubectl is harmless.
type interpreter struct {
	root    string // stands for "/"; if empty, redirections go to the null device
	env     []string
	stdout  io.Writer
	program func(ctx context.Context, args []string) error // stands for every program
}

// run interprets script. It returns the errors of all programs, including those in the middle of
// a pipeline, whose exit status a shell ignores.
func (s interpreter) run(ctx context.Context, script string, params ...string) error {
	script = strings.ReplaceAll(script, "source <(", ": $(") // a completion script needs a real shell
	file, err := syntax.NewParser().Parse(strings.NewReader(script), "")
	if err != nil {
		return err
	}
	var mu sync.Mutex
	var failures error
	fail := func(err error) {
		mu.Lock()
		defer mu.Unlock()
		failures = errors.Join(failures, err)
	}
	runner, err := interp.New(
		interp.Env(expand.ListEnviron(s.env...)), interp.StdIO(nil, s.stdout, nil),
		interp.Params(append([]string{"--"}, params...)...),
		interp.CallHandler(unwrap),
		interp.ExecHandlers(func(interp.ExecHandlerFunc) interp.ExecHandlerFunc {
			return func(ctx context.Context, args []string) error {
				err := s.program(ctx, args)
				if stdin := interp.HandlerCtx(ctx).Stdin; stdin != nil {
					_, _ = io.Copy(io.Discard, stdin) // the writer must not see a broken pipe
				}
				if err != nil {
					fail(err)
					return interp.ExitStatus(1)
				}
				return nil
			}
		}),
		interp.OpenHandler(func(_ context.Context, path string, flag int, _ os.FileMode) (io.ReadWriteCloser, error) {
			if s.root == "" {
				return os.OpenFile(os.DevNull, os.O_RDWR, 0)
			}
			path = s.rooted(path)
			err := os.MkdirAll(filepath.Dir(path), 0o700)
			f, unopened := os.OpenFile(path, flag, 0o600)
			fail(errors.Join(err, unopened))
			return f, unopened
		}),
	)
	if err != nil {
		return err
	}
	if err := runner.Run(ctx, file); failures == nil {
		return err
	}
	return failures
}

// unwrap removes the programs that only run another program, and umask, which interp lacks.
func unwrap(_ context.Context, args []string) ([]string, error) {
	switch {
	case args[0] == "sudo" && len(args) > 1:
		return args[1:], nil
	case len(args) > 3 && args[0] == "docker" && args[1] == "exec":
		return args[3:], nil
	case args[0] == "ssh" && slices.Contains(args, "sudo"):
		return args[slices.Index(args, "sudo")+1:], nil
	case args[0] == "umask":
		return []string{"true"}, nil
	}
	return args, nil
}

var absolutePath = regexp.MustCompile(`^([\w.-]+=@?)?(/.*)$`)

// rooted moves an absolute path below s.root. The path can be the value of KEY=VALUE.
func (s interpreter) rooted(arg string) string {
	m := absolutePath.FindStringSubmatch(arg)
	if m == nil || strings.HasPrefix(m[2], s.root) {
		return arg
	}
	return m[1] + filepath.Join(s.root, filepath.Clean(m[2]))
}

// jq applies the filter in args to each JSON value of in. A result of null is an error, because
// the filter then names a field that the command does not print.
func jq(args []string, in io.Reader, out io.Writer) error {
	query, err := gojq.Parse(args[len(args)-1])
	if err != nil {
		return err
	}
	for values := json.NewDecoder(in); values.More(); {
		var value any
		if err := values.Decode(&value); err != nil {
			return fmt.Errorf("jq: %w", err)
		}
		results := query.Run(value)
		for result, ok := results.Next(); ok; result, ok = results.Next() {
			if _, failed := result.(error); failed || result == nil {
				return fmt.Errorf("jq: %s returns %v", query, result)
			}
			fmt.Fprintln(out, result)
		}
	}
	return nil
}
