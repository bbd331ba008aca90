package record

import (
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// Registries of packages.
const (
	RegistryNPM  = "npm"
	RegistryPyPI = "pypi"
)

const (
	maxPackageText = 255
	pythonName     = `[a-zA-Z0-9]([\w.-]*[a-zA-Z0-9])?`
)

// packageSyntax has the rules of each registry. A version can be a tag or a range, but never a path, a
// URL or an alias, which would select code that a runner does not allow.
var packageSyntax = map[string]struct{ name, version, exact *regexp.Regexp }{
	RegistryNPM: {
		regexp.MustCompile(`^(@[a-zA-Z0-9][\w.-]*/)?[a-zA-Z0-9][\w.-]*$`),
		regexp.MustCompile(`^[\w^~<>=*][\w.^~<>=*| +-]*$`),
		regexp.MustCompile(`^\d+\.\d+\.\d+([-+][\w.+-]+)?$`),
	},
	RegistryPyPI: {
		regexp.MustCompile(`^` + pythonName + `$`),
		regexp.MustCompile(`^(latest|[\d<>=~!][\w.!+*<>=~,-]*)$`),
		regexp.MustCompile(`^\d[\w.!+-]*$`),
	},
}

var pythonSeparators = regexp.MustCompile(`[-_.]+`)

// A PackageName is a package in a registry, such as npm:@example/notes@1.2.3.
type PackageName struct {
	Registry, Name string
	Version        string // "" means the latest
}

// ParsePackage parses REGISTRY:NAME or REGISTRY:NAME@VERSION.
func ParsePackage(text string) (PackageName, error) {
	var n PackageName
	n.Registry, n.Name, _ = strings.Cut(text, ":")
	i := strings.LastIndexByte(n.Name, '@')
	if i > 0 {
		n.Name, n.Version = n.Name[:i], n.Name[i+1:]
	}
	syntax, known := packageSyntax[n.Registry]
	if !known || len(text) > maxPackageText || !syntax.name.MatchString(n.Name) || i > 0 && !syntax.version.MatchString(n.Version) {
		return PackageName{}, fault.InvalidField("package", "must be npm:NAME@VERSION or pypi:NAME@VERSION, without a URL, a path or extras")
	}
	return n, nil
}

func (n PackageName) String() string {
	return strings.TrimSuffix(n.Registry+":"+n.Name+"@"+n.Version, "@")
}

// Unversioned returns REGISTRY:NAME, in the same spelling for all names that the registry treats as equal.
func (n PackageName) Unversioned() string {
	if n.Registry == RegistryPyPI {
		return n.Registry + ":" + pythonSeparators.ReplaceAllString(Lower(n.Name), "-")
	}
	return n.Registry + ":" + n.Name
}

// IsExact reports whether n names one version.
func (n PackageName) IsExact() bool {
	return n.Version != "" && packageSyntax[n.Registry].exact.MatchString(n.Version)
}

// ValidPackagePattern returns an error unless pattern is REGISTRY:NAME, or REGISTRY:PREFIX*.
func ValidPackagePattern(pattern string) error {
	example := pattern
	if prefix, wildcard := strings.CutSuffix(pattern, "*"); wildcard {
		example = prefix + "x"
	}
	if n, err := ParsePackage(example); err != nil || n.Version != "" {
		return fault.New(fault.Invalid, "invalid package pattern %.80q: must be npm:NAME or pypi:NAME without a version, and can end in *, as in npm:@example/*", pattern)
	}
	return nil
}

// AllowsPackage reports whether any of the patterns matches n.
func AllowsPackage(patterns []string, n PackageName) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		registry, name, _ := strings.Cut(pattern, ":")
		prefix, wildcard := strings.CutSuffix(PackageName{Registry: registry, Name: name}.Unversioned(), "*")
		return n.Unversioned() == prefix || wildcard && strings.HasPrefix(n.Unversioned(), prefix)
	})
}
