package config

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

// Length limits of a secret in bytes, excluding surrounding white space.
const (
	minSecretBytes = 32
	maxSecretBytes = 4096
)

// CheckFiles reads the files named in the configuration and reports each one that is unreadable,
// accessible to other users, expired, or issued for another cluster or node. The error is an
// *Error.
func (l *Loaded) CheckFiles() error { return l.checkFiles(false) }

// CheckFilesAtStart is like CheckFiles, but accepts a Vault token file that is missing or empty.
// A starting node waits for Vault Agent to write that file. It also accepts any client assertion file,
// and any text in the secrets of upstreams.
func (l *Loaded) CheckFilesAtStart() error { return l.checkFiles(true) }

func (l *Loaded) checkFiles(starting bool) error {
	c := fileChecker{Loaded: l}
	if name := l.Config.Auth.BootstrapTokenFile; name != "" && !l.Config.TokenIsToBeMade() {
		if _, err := ReadSecret(name); err != nil {
			c.addProblem("auth.bootstrap_token_file", err)
		}
	}
	c.auth()
	c.clientAssertions(starting)
	c.keys(starting)
	c.fips()
	c.gateway(starting)
	c.backup()
	c.audit()
	c.telemetry()
	c.cache()
	for _, name := range slices.Sorted(maps.Keys(l.Config.TLS.Profiles)) {
		c.profile(name, l.Config.TLS.Profiles[name])
	}
	if len(c.problems) == 0 {
		return nil
	}
	return newError(c.problems, l.lines)
}

// TokenIsToBeMade reports whether the node should generate its bootstrap token. That is the case if
// the token file is missing, its path is in the data directory, and the node is standalone, with no
// configured root keys.
func (c *Config) TokenIsToBeMade() bool {
	_, err := os.Stat(c.Auth.BootstrapTokenFile)
	return errors.Is(err, fs.ErrNotExist) && !c.NamesRootKeys() && filepath.Dir(c.Auth.BootstrapTokenFile) == filepath.Clean(c.Node.DataDir)
}

type fileChecker struct {
	*Loaded
	problems []Problem
}

// text reports a file with one value whose text a node would reject. The file can be missing.
func (c *fileChecker) text(path, file string) {
	_, err := savedfile.Value(file, maxFileBytes)
	if _, unreadable := errors.AsType[*fs.PathError](err); err != nil && !unreadable {
		c.addProblem(path, fileFault(err))
	}
}

func (c *fileChecker) addProblem(path string, err error) {
	p := Problem{Origin: originOf(c.origins, path), Message: path + ": " + err.Error()}
	if f, ok := errors.AsType[*fault.Error](err); ok {
		p.Hint = f.Hint
	}
	c.problems = append(c.problems, p)
}

// profile checks that the certificate and key match and are currently valid. For the peer port, it
// also checks that they identify this node and cluster.
func (c *fileChecker) profile(name string, p Profile) {
	at := "tls.profiles." + name
	if err := checkPrivate(p.KeyFile); err != nil {
		c.addProblem(at+".key_file", err)
		return
	}
	pair, err := savedfile.KeyPair(p.CertFile, p.KeyFile)
	if err != nil {
		c.addProblem(at+".cert_file", fileFault(err))
		return
	}
	c.fipsCertificate(at+".cert_file", p.CertFile, pair.Leaf)
	if now := time.Now(); now.After(pair.Leaf.NotAfter) || now.Before(pair.Leaf.NotBefore) {
		c.addProblem(at+".cert_file", fault.New(fault.Invalid, "%s is valid from %s to %s, but today is %s", p.CertFile,
			pair.Leaf.NotBefore.Format(time.DateOnly), pair.Leaf.NotAfter.Format(time.DateOnly), now.Format(time.DateOnly)).
			WithHint("if this machine's date is wrong, correct it; otherwise, %s", c.Config.ProfileCertificate(at, name).Fix))
	}
	if c.Config.Listen.Peer.TLS != name {
		return
	}
	credentials, err := peer.LoadCredentials(p.CertFile, p.KeyFile, p.CAFile)
	if err != nil {
		c.addProblem(at+".ca_file", fileFault(err))
		return
	}
	want := peer.Name{Cluster: c.Config.Cluster.Name, Node: c.Config.Node.Name}
	if got := credentials.Name(); got != want {
		c.addProblem(at+".cert_file", fault.New(fault.Invalid, "%s is the certificate for node %s of cluster %s, but this is node %s of cluster %s",
			p.CertFile, got.Node, got.Cluster, want.Node, want.Cluster).
			WithHint("issue a certificate with mcpraft cluster cert issue %s, or correct node.name and cluster.name", want.Node))
		return
	}
	c.checkAdvertised(pair.Leaf)
}

// ReadSecret reads a cluster secret from a file that is not world-accessible. It enforces the
// minimum secret length.
func ReadSecret(name string) (string, error) {
	secret, err := readSecretFile(name)
	if err == nil && len(secret) < minSecretBytes {
		return "", fault.New(fault.Invalid, "%s contains %d characters, but a secret must have at least %d", name, len(secret), minSecretBytes).
			WithHint("generate a secret with: openssl rand -hex 32")
	}
	return secret, err
}

// readSecretFile reads a secret from a file that is not world-accessible and trims white space. It
// has no minimum length, because a third party may have chosen the secret.
func readSecretFile(name string) (string, error) {
	if err := checkPrivate(name); err != nil {
		return "", err
	}
	secret, err := savedfile.Value(name, maxSecretBytes)
	switch {
	case err != nil:
		return "", fileFault(err)
	case secret == "":
		return "", fault.New(fault.Invalid, "%s is empty", name)
	case checkPlainText(secret) != nil || strings.ContainsAny(secret, " \t"):
		return "", fault.New(fault.Invalid, "%s contains more than one word", name)
	}
	return secret, nil
}

// checkPrivate rejects a world-accessible file. Group access is allowed, because orchestrators
// mount secrets that way.
func checkPrivate(name string) error {
	info, err := os.Stat(name)
	if err != nil {
		return fileFault(err)
	}
	if info.IsDir() {
		return fault.New(fault.Invalid, "%s is a directory", name)
	}
	if info.Mode().Perm()&0o007 != 0 {
		return fault.New(fault.Invalid, "%s is readable by all users on this machine (mode %04o)", name, info.Mode().Perm()).
			WithHint("chmod o= %s", shell.Quote(name))
	}
	return nil
}

// Fingerprint returns a displayable identifier for a secret file: "sha256:" and eight digits of the
// hash of its normalized content. If the file cannot be read, it returns the reason.
func Fingerprint(name string) string {
	text, err := savedfile.ReadWith(name, savedfile.MaxPEMBytes, savedfile.Decode)
	if invalid, ok := errors.AsType[*savedfile.Error](err); ok {
		return "not readable: " + invalid.Reason
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "no such file"
	case err != nil:
		return "not readable"
	}
	lines := strings.FieldsFunc(savedfile.Trim(string(text)), func(r rune) bool { return r == '\n' })
	for i := range lines {
		lines[i] = strings.TrimSpace(lines[i])
	}
	sum := sha256.Sum256([]byte(strings.Join(lines, "\n")))
	return "sha256:" + hex.EncodeToString(sum[:4])
}

// fileFault converts a file error to a fault with a readable message.
func fileFault(err error) error {
	if _, ok := errors.AsType[*fault.Error](err); ok {
		return err
	}
	if p, ok := errors.AsType[*fs.PathError](err); ok {
		return fault.New(fault.Invalid, "%s: %s", p.Path, reason(p.Err))
	}
	return fault.New(fault.Invalid, "%s", err)
}

func reason(err error) string {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "no such file"
	case errors.Is(err, fs.ErrPermission):
		return "permission denied"
	default:
		return fmt.Sprint(err)
	}
}
