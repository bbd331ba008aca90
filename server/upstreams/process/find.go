package process

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// packages maps commonly missing programs to the software that provides them.
var packages = map[string]string{
	"npx": "Node.js, https://nodejs.org", "npm": "Node.js, https://nodejs.org", "node": "Node.js, https://nodejs.org",
	"uvx": "uv, https://docs.astral.sh/uv", "uv": "uv, https://docs.astral.sh/uv",
	"docker": "Docker, https://docs.docker.com/get-docker", "podman": "Podman, https://podman.io",
	"bunx": "Bun, https://bun.sh", "bun": "Bun, https://bun.sh", "deno": "Deno, https://deno.com",
	"pnpm": "pnpm, https://pnpm.io", "pipx": "pipx, https://pipx.pypa.io",
	"python": "Python, https://www.python.org", "python3": "Python, https://www.python.org",
	"java": "a Java runtime", "dotnet": ".NET, https://dotnet.microsoft.com",
}

// elsewhere lists common install directories that are often missing from a service's PATH.
var elsewhere = []string{"~/.local/bin", "~/.cargo/bin", "~/.bun/bin", "~/.deno/bin", "/usr/local/bin", "/opt/homebrew/bin", "/snap/bin"}

// find returns the path of a program, searching the PATH in env.
func find(name string, env []string) (string, error) {
	if strings.ContainsRune(name, filepath.Separator) {
		return name, nil // starting it reports any problem
	}
	if found := findIn(filepath.SplitList(variable(env, "PATH")), name); found != "" {
		return found, nil
	}
	var dirs []string
	for _, dir := range elsewhere {
		dirs = append(dirs, strings.Replace(dir, "~", variable(env, "HOME"), 1))
	}
	if found := findIn(dirs, name); found != "" {
		return "", fmt.Errorf("not found in PATH: %s; it is installed at %s, so use that path", name, found)
	}
	if name == "python" && findIn(filepath.SplitList(variable(env, "PATH")), "python3") != "" {
		return "", errors.New("not found in PATH: python; use python3, which is installed")
	}
	what := "the program"
	if of, ok := packages[filepath.Base(name)]; ok {
		what = of
	}
	return "", fmt.Errorf("not found in PATH: %s; install %s, or specify the full path", name, what)
}

// SearchPath returns the PATH of c.
func (c *Command) SearchPath() string { return cmp.Or(variable(c.Env, "PATH"), os.Getenv("PATH")) }

// Find returns the path of a program in the PATH of c.
func (c *Command) Find(name string) (string, error) {
	return find(name, slices.Concat([]string{"PATH=" + c.SearchPath(), "HOME=" + os.Getenv("HOME")}, c.Env))
}

// checkProgram returns an error if the program of c does not exist. It reads no file of variables, which could block.
func (c *Command) checkProgram() error {
	if c.Simulator != nil || len(c.Packages) > 0 { // each package needs its own runtime
		return nil
	}
	program, err := c.Find(c.Path)
	if err != nil || !filepath.IsAbs(program) { // a relative path depends on the working directory
		return err
	}
	if _, err := os.Stat(program); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the program %s does not exist", program)
	}
	return nil
}

// findIn returns the path of the named program in one of dirs, or "" if it is not found.
func findIn(dirs []string, name string) string {
	for _, dir := range dirs {
		file := filepath.Join(dir, name)
		if !filepath.IsAbs(file) {
			continue // would depend on the current directory
		}
		if found, err := exec.LookPath(file); err == nil {
			return found
		}
	}
	return ""
}

// variable returns the value of the last entry for name in env.
func variable(env []string, name string) (value string) {
	for _, pair := range env {
		if found, ok := strings.CutPrefix(pair, name+"="); ok {
			value = found
		}
	}
	return value
}

// explain converts an error from starting cmd into a more helpful error.
func explain(cmd *exec.Cmd, err error) error {
	program, noProgram := os.Stat(cmd.Path)
	_, noDir := os.Stat(cmd.Dir)
	switch {
	case noDir != nil:
		return fmt.Errorf("cannot use the working directory: %w", noDir)
	case noProgram != nil:
		return noProgram
	case program.IsDir():
		return fmt.Errorf("%s is a directory", cmd.Path)
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%s exists, but its interpreter or loader was not found", cmd.Path)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("the user that runs this node cannot execute %s: %w", cmd.Path, err)
	}
	return err
}
