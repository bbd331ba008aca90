// Command release builds all release artifacts into a directory: archives, packages, a container
// image, a Helm chart, bills of materials and checksums. `make dist` runs it.
//
// Everything is built from one commit, as `go install` would fetch it, and nothing comes from the
// working tree. The build is reproducible: the same commit and Go version produce the same bytes on
// any machine. The exception is the runtimes image, which has the current packages of its sources.
package main

import (
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

const (
	module  = "github.com/mcpraft/mcpraft"
	sumFile = "SHA256SUMS"
)

var releaseFile = regexp.MustCompile(`^(mcpraft(-pkcs11)?[-_]\d.*|mcpraft\.rb|` + sumFile + `)$`)

// A release holds the state of one build.
type release struct {
	out, work string // output and scratch directories
	platforms []platform
	runtimes  []platform // of the runtimes image

	version    string    // the Go module version: a tag or a pseudo-version
	commit     string    // full commit hash
	time       time.Time // commit time, used as the time of every file
	maintainer string    // the committer
	source     string    // directory of the module at that version
}

type platform struct{ os, arch string }

func (p platform) String() string { return p.os + "_" + p.arch }

func main() {
	log.SetFlags(0)
	out := flag.String("out", "dist", "folder to fill; a former release in it is removed")
	ref := flag.String("ref", "HEAD", "tag or commit")
	platforms := flag.String("platforms", "linux/amd64 linux/arm64 darwin/amd64 darwin/arm64", "OS/ARCH to build for, with spaces between")
	runtimes := flag.String("runtimes", "", "architectures of the runtimes image, with spaces between, or none (default: the host's)")
	flag.Parse()
	if err := run(*out, *ref, *runtimes, strings.Fields(*platforms)); err != nil {
		log.Fatal("release: ", err)
	}
}

func run(out, ref, runtimes string, platforms []string) (err error) {
	r := new(release)
	for _, name := range platforms {
		system, arch, _ := strings.Cut(name, "/")
		if system != "linux" && system != "darwin" || arch != "amd64" && arch != "arm64" {
			return fmt.Errorf("the platform %q is not linux or darwin, a slash, and amd64 or arm64", name)
		}
		r.platforms = append(r.platforms, platform{system, arch})
	}
	if err := r.selectRuntimes(runtimes); err != nil {
		return err
	}
	if r.work, err = os.MkdirTemp("", "mcpraft-release-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(r.work)) }()
	if r.out, err = filepath.Abs(out); err != nil {
		return err
	}
	if err := r.fetch(ref); err != nil {
		return err
	}
	if err := r.clear(); err != nil {
		return err
	}
	for _, step := range []func() error{r.build, r.archives, r.packages, r.bills, r.image, r.runtimesImage, r.chart, r.formula, r.checksums} {
		if err := step(); err != nil {
			return err
		}
	}
	log.Printf("mcpraft %s is in %s", r.version, out)
	return nil
}

// clear removes the output of a previous run. It fails if the directory contains anything else,
// which would otherwise be released.
func (r *release) clear() error {
	entries, err := os.ReadDir(r.out)
	if errors.Is(err, fs.ErrNotExist) {
		return os.MkdirAll(r.out, 0o755)
	}
	for _, e := range entries {
		if name := e.Name(); e.IsDir() || !releaseFile.MatchString(name) {
			return fmt.Errorf("%s holds %s, which is of no release: name another folder", r.out, name)
		}
	}
	for _, e := range entries {
		err = errors.Join(err, os.Remove(filepath.Join(r.out, e.Name())))
	}
	return err
}

// number returns the version without the leading v, as packages and charts use it.
func (r *release) number() string { return strings.TrimPrefix(r.version, "v") }

// name returns the name of a release file with the given suffix.
func (r *release) name(rest string) string { return "mcpraft_" + r.number() + "_" + rest }

func (r *release) write(name string, content []byte) error {
	return os.WriteFile(filepath.Join(r.out, name), content, 0o644)
}

// read returns a file from the commit being released.
func (r *release) read(name string) ([]byte, error) {
	return os.ReadFile(filepath.Join(r.source, name))
}

func (r *release) sum(name string) (string, error) {
	content, err := os.ReadFile(filepath.Join(r.out, name))
	return fmt.Sprintf("%x", sha256.Sum256(content)), err
}

func (r *release) checksums() error {
	entries, err := os.ReadDir(r.out)
	if err != nil {
		return err
	}
	var list []byte
	for _, e := range entries {
		sum, err := r.sum(e.Name())
		if err != nil {
			return err
		}
		list = fmt.Appendf(list, "%s  %s\n", sum, e.Name())
	}
	return r.write(sumFile, list)
}

// output runs a program in dir with additional environment variables and returns its trimmed
// standard output.
func output(dir string, env []string, args ...string) (string, error) {
	var talk strings.Builder
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.Env, cmd.Stderr = dir, append(os.Environ(), env...), &talk
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s%s", strings.Join(args, " "), err, out, &talk)
	}
	return strings.TrimSpace(string(out)), nil
}

// tool returns the path of a tool from test/tools/packages.mod, building it on first use.
func tool(name string) (string, error) {
	return output("", nil, "go", "tool", "-modfile=test/tools/packages.mod", "-n", name)
}
