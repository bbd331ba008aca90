package record

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// Limits on packages.
const (
	MaxLockBytes = 1 << 20 // of an encoded LockFile
	MaxLocks     = 2       // per upstream: the current lock, and one for a rollback

	maxPackageItems = 64 // in each list
	maxPackageValue = 4096
)

var (
	pythonExtra       = regexp.MustCompile(`^` + pythonName + `$`)
	pythonRequirement = regexp.MustCompile(`^` + pythonName + `(\[[\w.,-]+\])? *([<>=~!][\w.!+*<>=~, -]*)?$`)
	pythonVersion     = regexp.MustCompile(`^3\.\d\d?$`)
	programName       = regexp.MustCompile(`^\w[\w.+-]{0,127}$`)
)

// A PackageSource is everything that determines the dependencies of a package.
type PackageSource struct {
	Name       string   `cbor:"1,keyasint" merge:"exclusive"`           // see ParsePackage
	Extras     []string `cbor:"2,keyasint,omitempty" merge:"exclusive"` // this field and the next three apply to PyPI
	With       []string `cbor:"3,keyasint,omitempty" merge:"exclusive"` // further requirements
	Python     string   `cbor:"4,keyasint,omitempty" merge:"exclusive"` // a minor version; "" means the default of the trial's node
	Prerelease string   `cbor:"5,keyasint,omitempty" merge:"exclusive"` // as in uv
}

// Parsed returns the name of s, or the zero value if s is invalid.
func (s *PackageSource) Parsed() PackageName {
	n, _ := ParsePackage(s.Name)
	return n
}

// Equal reports whether s and other request the same dependencies.
func (s *PackageSource) Equal(other *PackageSource) bool {
	return s.Name == other.Name && s.Python == other.Python && s.Prerelease == other.Prerelease &&
		slices.Equal(s.Extras, other.Extras) && slices.Equal(s.With, other.With)
}

// A Package is a stdio server that nodes install from npm or PyPI. It has no secrets: Args and the values
// of Env refer to the variables of a credential as ${NAME}.
type Package struct {
	Source      PackageSource     `cbor:"1,keyasint" merge:"exclusive"`
	Bin         string            `cbor:"2,keyasint,omitempty" merge:"exclusive"` // "" means the package's default program
	Args        []string          `cbor:"3,keyasint,omitempty" merge:"exclusive"`
	Env         map[string]string `cbor:"4,keyasint,omitempty" merge:"exclusive"`
	PersonalEnv string            `cbor:"5,keyasint,omitempty" merge:"exclusive"` // the variable for each user's own API key
}

// A PackageLock identifies a LockFile, which is too large for the upstream's record.
type PackageLock struct {
	Source PackageSource `cbor:"1,keyasint" merge:"rewound"`
	Python string        `cbor:"2,keyasint,omitempty" merge:"rewound"` // as in the LockFile
	Digest string        `cbor:"3,keyasint" merge:"rewound"`           // SHA-256 of the encoded LockFile, in hex
	Bytes  uint32        `cbor:"4,keyasint" merge:"rewound"`
}

// A LockFile lists the exact dependencies of a package, with their hashes.
type LockFile struct {
	Package string `cbor:"1,keyasint"`           // with an exact version
	Python  string `cbor:"2,keyasint,omitempty"` // the minor version for which Data is valid
	Data    []byte `cbor:"3,keyasint"`           // package-lock.json or requirements.txt, compressed with gzip
}

// Identifies reports whether encoded is the LockFile of l.
func (l *PackageLock) Identifies(encoded []byte) bool {
	return OperationSetOf(encoded) == OperationSet{l.Digest, l.Bytes}
}

// Lock returns the lock from which nodes install the package of u. It returns nil if u has no package, or
// if its package has not passed a trial.
func (u *Upstream) Lock() *PackageLock {
	for i := range u.Locks {
		if u.Package != nil && u.Locks[i].Source.Equal(&u.Package.Source) {
			return &u.Locks[i]
		}
	}
	return nil
}

// Program names the code that a stdio upstream runs: its command, and its package without the version.
func (u *Upstream) Program() string {
	if u.Package == nil {
		return u.Command
	}
	return u.Command + "/" + u.Package.Source.Parsed().Unversioned()
}

// hasSharedVariables reports whether the credential of u holds variables instead of personal keys.
func (u *Upstream) hasSharedVariables() bool { return u.Package != nil && u.Package.PersonalEnv == "" }

func (u *Upstream) validatePackage(p *problems) {
	if p.atMost("locks", len(u.Locks), MaxLocks); u.Package == nil {
		p.requires("locks", len(u.Locks) > 0, false, "a package")
		return
	}
	for _, l := range u.Locks {
		if len(l.Digest) != 64 || strings.Trim(l.Digest, "0123456789abcdef") != "" || l.Bytes == 0 || l.Bytes > MaxLockBytes {
			p.add("locks", "must have a SHA-256 digest and 1 to %d bytes", MaxLockBytes)
		}
	}
	k := u.Package
	p.requires("package", true, u.Transport == TransportStdio, "transport stdio")
	k.Source.validate(p)
	if k.Bin != "" && !programName.MatchString(k.Bin) {
		p.add("bin", "must be the name of one of the package's programs, without a directory")
	}
	p.atMost("args", len(k.Args), maxPackageItems)
	for _, arg := range k.Args {
		p.text("args", arg, maxPackageValue, false)
	}
	p.atMost("env", len(k.Env), maxPackageItems)
	for _, name := range slices.Sorted(maps.Keys(k.Env)) {
		p.variable("env", name)
		p.text("env", k.Env[name], maxPackageValue, false)
	}
	if k.PersonalEnv != "" {
		p.variable("personal_env", k.PersonalEnv)
	}
	p.size("args", u)
}

func (p *problems) variable(field, name string) {
	if err := ValidVariable(name); err != nil {
		p.add(field, "has an %s", fault.As(err).Message)
	}
}

func (s *PackageSource) validate(p *problems) {
	n, err := ParsePackage(s.Name)
	if err != nil {
		p.list = append(p.list, fault.As(err).Fields()...)
	} else if n.Registry != RegistryPyPI && len(s.Extras)+len(s.With)+len(s.Python)+len(s.Prerelease) > 0 {
		p.add("package", "extras, with, python and prerelease require a package from PyPI")
	}
	invalid := func(list []string, valid *regexp.Regexp) bool {
		return len(list) > maxPackageItems || slices.ContainsFunc(list, func(s string) bool { return len(s) > maxPackageText || !valid.MatchString(s) })
	}
	if invalid(s.Extras, pythonExtra) {
		p.add("extras", "must be at most %d names, such as all", maxPackageItems)
	}
	if invalid(s.With, pythonRequirement) {
		p.add("with", "must be at most %d requirements without a URL or a path, such as mcp<2", maxPackageItems)
	}
	if s.Python != "" && !pythonVersion.MatchString(s.Python) {
		p.add("python", "must be a minor version, such as 3.12")
	}
	if s.Prerelease != "" {
		p.oneOf("prerelease", s.Prerelease, "allow", "disallow", "if-necessary", "explicit", "if-necessary-or-explicit")
	}
}
