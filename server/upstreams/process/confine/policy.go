package confine

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
)

// A Level is the strength of a sandbox.
type Level string

// Levels, from weakest to strongest. The empty Level means Off.
const (
	Off    Level = "off"
	Shield Level = "shield" // everything is allowed except access to the node
	Strict Level = "strict" // only the system directories and the policy's grants are allowed
)

// A Network is the kind of network access that a strict policy allows.
type Network uint8

// Kinds of network access.
const (
	NoNetwork Network = iota
	Proxied           // only through the listener in Sandbox.Proxy
	Observed          // like Proxied, but the proxy allows all hosts
	AnyNetwork
)

// A Policy describes the sandbox of one program. The zero value means no sandbox.
type Policy struct {
	Level        Level
	Optional     bool // run with whatever the machine can enforce, even nothing
	Exempt       bool // with Optional: the machine is its user's own, so running without a sandbox needs no waiver
	AllowPartial bool // run even if the machine cannot fully enforce a list of hosts
	Protected    Protected

	// RequireSignalScoping rejects a machine on which the program could signal other processes,
	// regardless of Optional and AllowPartial.
	RequireSignalScoping bool

	Invalid string // if not empty, why no program can run under the policy

	// Untrusted is set for a package, for which no weaker level and no open network can be configured.
	Untrusted    bool
	Installation Installation

	Private *PrivateDirs // if not nil, it replaces Home

	// The remaining fields apply only to Strict.
	Read, Write   []string // files and directories; Write implies Read
	Network       Network
	Ports         []uint16 // TCP ports that the program can reach on any host, along with DNS
	LoopbackHosts bool     // the proxy allows a port on the node's loopback interface
	Home          string   // name of the home directory, which persists; "" means a temporary one
}

// Protected lists the paths that no policy can grant. They need not exist.
type Protected struct {
	Secret   []string // cannot be read or written
	ReadOnly []string
}

// Validate returns all errors in p that do not depend on the machine.
func (p *Policy) Validate() error {
	var errs []error
	if p.Invalid != "" {
		errs = append(errs, errors.New(p.Invalid))
	}
	if !slices.Contains([]Level{"", Off, Shield, Strict}, p.Level) {
		errs = append(errs, fmt.Errorf("invalid sandbox level %q: must be off, shield or strict", p.Level))
	}
	if p.Level == Off && p.RequireSignalScoping {
		errs = append(errs, errors.New("invalid sandbox: require_signal_scoping requires level shield or strict"))
	}
	for _, path := range slices.Concat(p.Read, p.Write) {
		switch clean := filepath.Clean(path); {
		case !filepath.IsAbs(path):
			errs = append(errs, fmt.Errorf("invalid sandbox path %q: must be an absolute path", path))
		case clean == "/":
			errs = append(errs, fmt.Errorf("invalid sandbox path %q: it grants every file; list the directories that the program needs, or use level shield", path))
		case clean != path && clean+"/" != path:
			errs = append(errs, fmt.Errorf("invalid sandbox path %q: must not contain ., .. or //; write %s", path, clean))
		}
	}
	return errors.Join(errs...)
}

// Check returns why no kernel could run a program under p. If withFiles is set, it also checks this machine's paths.
func (p *Policy) Check(withFiles bool) error {
	if err := p.Validate(); err != nil || p.Level != Strict {
		return err
	}
	if _, err := (Support{ABI: abiUnixSockets}).plan(p); err != nil {
		return err
	}
	if !withFiles {
		return p.checkGrantNames()
	}
	return p.checkGrants(newExclusion(p.Protected.Secret))
}

// checkGrantNames returns an error if a granted path is below a secret path by its name alone.
func (p *Policy) checkGrantNames() error {
	for _, path := range slices.Concat(p.Read, p.Write) {
		for _, secret := range p.Protected.Secret {
			isFile := filepath.IsAbs(secret) && !strings.HasPrefix(secret, "/dev/")
			if isFile && strings.HasPrefix(filepath.Clean(path)+"/", secret+"/") {
				return errSecretGrant(path)
			}
		}
	}
	return nil
}

func errSecretGrant(path string) error {
	return fmt.Errorf("cannot grant %s: it holds the node's data or secrets; move the program's files elsewhere", path)
}

// checkGrants returns an error if a granted path is unusable on this machine. It rejects symbolic
// links, because a program that can replace a link would choose its own grants at the next start.
// The links of a Kubernetes volume are accepted, because they lead only to a version of the same path.
func (p *Policy) checkGrants(secret *exclusion) error {
	if err := p.checkGrantNames(); err != nil {
		return err
	}
	for _, path := range slices.Concat(p.Read, p.Write) {
		target, err := GrantPath(path)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return fmt.Errorf("cannot grant %s: it does not exist; create it, or remove it from the policy", path)
		case err != nil:
			return fmt.Errorf("cannot grant %s: %w", path, err)
		case unversioned(target) != unversioned(filepath.Clean(path)):
			return fmt.Errorf("cannot grant %s: it is a symbolic link, or is below one; list its target, %s", path, target)
		case secret.covers(target):
			return errSecretGrant(path)
		}
	}
	return nil
}
