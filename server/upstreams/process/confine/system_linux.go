//go:build amd64 || arm64

package confine

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// Paths that every strict sandbox can use, if they exist.
var (
	systemReadable = []string{
		"/usr", "/bin", "/sbin", "/lib", "/lib32", "/lib64", "/nix/store", "/etc", "/proc",
		"/etc/resolv.conf", // often a link into /run
		"/sys/devices/system/cpu", "/sys/devices/system/node", "/sys/fs/cgroup", "/sys/kernel/mm",
	}
	systemWritable = []string{"/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom"}
)

// systemSecrets lists the paths below systemReadable that a strict sandbox cannot read, even if the
// node's user can.
var systemSecrets = []string{
	"/etc/mcpraft", "/etc/ssl/private", "/etc/pki/tls/private", "/etc/letsencrypt", "/etc/ssh",
	"/etc/shadow", "/etc/shadow-", "/etc/gshadow", "/etc/gshadow-",
}

// installationParts lists the entries of an installation prefix that its programs need. The prefix
// is not granted as a whole, because it can be a directory such as ~/.local.
var installationParts = []string{"bin", "lib", "lib64", "libexec", "ssl", "pyvenv.cfg"}

// companions lists what some programs need in addition, relative to the program's directory.
var companions = map[string][]string{
	"uvx":  {"uv"},
	"java": {"../conf/security", "../conf/logging.properties", "../conf/net.properties", "../conf/jaxp.properties", "../jre"},
}

// installation returns the paths that a program needs in order to start: the files of the program
// and of its interpreter. searchPath is the value of PATH.
func installation(program, searchPath string) (paths []string) {
	for _, file := range []string{program, interpreter(program, searchPath)} {
		target, err := filepath.EvalSymlinks(file)
		if file == "" || err != nil {
			continue
		}
		paths = append(paths, target)
		for _, name := range companions[filepath.Base(target)] {
			paths = append(paths, filepath.Join(filepath.Dir(target), name))
		}
		if before, _, ok := strings.Cut(target, "/node_modules/"); ok {
			paths = append(paths, before+"/node_modules")
		}
		// A Python virtual environment and its interpreter have different prefixes.
		for _, dir := range []string{filepath.Dir(file), filepath.Dir(target)} {
			prefix := filepath.Dir(dir)
			if _, err := os.Stat(filepath.Join(prefix, "lib")); err != nil || filepath.Base(dir) != "bin" {
				continue
			}
			if prefix, err = filepath.EvalSymlinks(prefix); err != nil {
				continue
			}
			for _, part := range installationParts {
				paths = append(paths, filepath.Join(prefix, part))
			}
		}
	}
	return paths
}

// interpreter returns the interpreter in the #! line of program, or "" if there is none.
func interpreter(program, searchPath string) string {
	f, err := os.OpenFile(program, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return ""
	}
	defer f.Close()
	head := make([]byte, 256) // the kernel's limit
	n, _ := f.ReadAt(head, 0)
	line, _, _ := bytes.Cut(head[:n], []byte("\n"))
	command, ok := strings.CutPrefix(string(line), "#!")
	words := strings.Fields(command)
	if !ok || len(words) == 0 {
		return ""
	}
	candidates := words[:1]
	if filepath.Base(words[0]) == "env" && len(words) > 1 {
		candidates = nil
		for _, dir := range filepath.SplitList(searchPath) {
			candidates = append(candidates, filepath.Join(dir, words[1]))
		}
	}
	for _, file := range candidates {
		if info, err := os.Stat(file); err == nil && filepath.IsAbs(file) && info.Mode().IsRegular() && info.Mode()&0o111 != 0 {
			return file
		}
	}
	return ""
}
