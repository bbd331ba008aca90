package serverentry

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/modelcontextprotocol/registry/pkg/model"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
)

// A Variant is one remote or package of an entry.
type Variant struct {
	Number  int    `json:"number"`            // from 1; remotes come first
	Type    string `json:"type"`              // see preference
	Target  string `json:"target"`            // the redacted URL template, or the package without its version
	Problem string `json:"problem,omitempty"` // why it cannot be added

	remote *model.Transport
	pkg    *model.Package
	pinned string // the package with its version
}

// preference lists the supported types, best first.
var preference = []string{record.TransportHTTP, record.TransportSSE, model.RegistryTypeNPM, model.RegistryTypePyPI, model.RegistryTypeOCI}

// ID identifies v across the versions of an entry.
func (v *Variant) ID() string { return v.Type + ":" + v.Target }

func remoteVariant(text []byte) Variant {
	var r struct {
		model.Transport
		TransportType string // of older schemas
	}
	err := json.Unmarshal(text, &r)
	v := Variant{Type: Line(cmp.Or(r.Type, r.TransportType)), Target: Line(redact.URL(r.URL)), remote: &r.Transport}
	switch {
	case err != nil:
		v.Problem = Line("it is malformed: " + err.Error())
	case v.Type == model.TransportTypeStreamableHTTP:
		v.Type = record.TransportHTTP
	case v.Type != model.TransportTypeSSE:
		v.Problem = "its transport must be streamable-http or sse"
	}
	return v
}

func packageVariant(text []byte) Variant {
	p := new(model.Package)
	err := json.Unmarshal(text, p)
	v := Variant{Type: Line(p.RegistryType), Target: Line(p.Identifier), pkg: p}
	switch transport := cmp.Or(p.Transport.Type, model.TransportTypeStdio); {
	case err != nil:
		err = fmt.Errorf("it is malformed: %w", err)
	case transport != model.TransportTypeStdio:
		err = fmt.Errorf("the package serves %.40s instead of stdio; run it yourself, and add its URL", transport)
	case p.RegistryType == model.RegistryTypeNPM:
		err = v.pinPackage(npmName, npmVersion, model.RegistryURLNPM)
	case p.RegistryType == model.RegistryTypePyPI:
		err = v.pinPackage(pypiName, pypiVersion, model.RegistryURLPyPI)
	case p.RegistryType == model.RegistryTypeOCI:
		err = v.pinImage()
	default:
		err = fmt.Errorf("only npm, pypi and oci packages are supported; install it yourself, and add its program")
	}
	if err != nil {
		v.Problem = Line(err.Error())
	}
	return v
}

var (
	npmName     = regexp.MustCompile(`^(@\w[\w.-]*/)?\w[\w.-]*$`)
	npmVersion  = regexp.MustCompile(`^v?\d{1,15}\.\d{1,15}\.\d{1,15}(-[a-zA-Z\d-]+(\.[a-zA-Z\d-]+)*)?(\+[a-zA-Z\d-]+(\.[a-zA-Z\d-]+)*)?$`) // npm reads anything else as a range or a tag
	pypiName    = regexp.MustCompile(`^[a-zA-Z\d][\w.-]*$`)
	pypiVersion = regexp.MustCompile(`^v?(\d+!)?\d+(\.\d+)*([._-]?(a|b|rc|alpha|beta|post|dev)[._-]?\d*){0,3}$`)
	archiveName = regexp.MustCompile(`(?i)\.(tgz|tar|tar\.\w+|zip|whl)$`) // launchers read such a name as a path

	// imageName has groups for the repository, the tag and the digest.
	imageName = regexp.MustCompile(`^((?:[a-z\d][a-z\d.-]*(?::\d+)?/)?[a-z\d][a-z\d._-]*(?:/[a-z\d][a-z\d._-]*)*)(?::(\w[\w.-]*))?(@sha256:[a-f\d]{64})?$`)
)

func (v *Variant) pinPackage(name, version *regexp.Regexp, registry string) error {
	p := v.pkg
	base := strings.TrimSuffix(strings.TrimSuffix(p.RegistryBaseURL, "/"), "/simple")
	switch {
	case base != "" && base != registry:
		return fmt.Errorf("it uses the custom package registry %.80q", redact.URL(base))
	case !name.MatchString(v.Target) || archiveName.MatchString(v.Target):
		return fmt.Errorf("its identifier must be a package name, and not a flag, path or URL")
	case !version.MatchString(p.Version) || archiveName.MatchString(p.Version) || len(p.Version) > record.MaxEntryText:
		return fmt.Errorf("its version %.40q must be an exact version", p.Version)
	}
	v.pinned = v.Target + "@" + p.Version
	return nil
}

// pinImage also accepts older schemas, which have separate fields for the host and the tag.
func (v *Variant) pinImage() error {
	image := v.Target
	if host := strings.Trim(strings.TrimPrefix(v.pkg.RegistryBaseURL, "https://"), "/"); host != "" {
		image = host + "/" + strings.TrimPrefix(image, host+"/")
	}
	parts := imageName.FindStringSubmatch(image)
	if parts == nil || len(image) > record.MaxEntryText {
		return fmt.Errorf("its identifier must be an image name, and not a flag, path or URL")
	}
	repository, tag, digest := parts[1], parts[2], parts[3]
	if tag+digest == "" {
		tag = v.pkg.Version
		image += ":" + tag
	}
	floating := !strings.ContainsAny(tag, "0123456789") || strings.Contains(tag, "latest") || strings.HasSuffix(tag, ".x")
	if digest == "" && floating || !imageName.MatchString(image) {
		return fmt.Errorf("its tag %.40q must be an exact version or have a digest", tag)
	}
	v.Target, v.pinned = repository, image
	return nil
}

// Types returns the distinct types of the variants.
func (e *Entry) Types() (types []string) {
	for _, v := range e.variants {
		if short := fmt.Sprintf("%.16s", v.Type); !slices.Contains(types, short) {
			types = append(types, short)
		}
	}
	return types
}

// Variants returns the variants, with the problems that no input can solve.
func (e *Entry) Variants() []Variant {
	variants := slices.Clone(e.variants)
	for i, v := range variants {
		if v.Problem != "" {
			continue
		}
		if _, err := build(v, Options{}); err != nil {
			variants[i].Problem = Line(err.Error())
		}
	}
	return variants
}

// Choose returns the number of the best usable variant, and fails on a tie. For an upgrade, previous is
// the ID of the variant in use, and only variants of its type qualify.
func (e *Entry) Choose(previous string) (int, error) {
	types := preference
	if previous != "" {
		of, _, _ := strings.Cut(previous, ":")
		types = []string{of}
	}
	all := e.Variants()
	usable := filter(all, func(v Variant) bool { return v.Problem == "" })
	best := filter(usable, func(v Variant) bool { return v.ID() == previous })
	for _, of := range types {
		if len(best) == 0 {
			best = filter(usable, func(v Variant) bool { return v.Type == of })
		}
	}
	switch {
	case len(best) == 1:
		return best[0].Number, nil
	case len(usable) == 0:
		return 0, e.unusable(all...)
	}
	return 0, fault.New(fault.Invalid, "cannot choose a variant of %s: %s", e.Name, describe(usable)).WithHint("select one with --variant NUMBER")
}

func filter(all []Variant, keep func(Variant) bool) []Variant {
	return slices.DeleteFunc(slices.Clone(all), func(v Variant) bool { return !keep(v) })
}

func (e *Entry) unusable(variants ...Variant) error {
	return fault.New(fault.Invalid, "cannot use %s@%s: %s", e.Name, e.Version, describe(variants)).WithHint("%s", manualHint)
}

func describe(variants []Variant) string {
	var parts []string
	for _, v := range variants {
		parts = append(parts, v.String())
	}
	return cmp.Or(strings.Join(parts, "; "), "it has no remotes or packages")
}

func (v *Variant) String() string {
	text := fmt.Sprintf("variant %d (%s %s)", v.Number, v.Type, v.Target)
	if v.Problem != "" {
		text += ": " + v.Problem
	}
	return text
}
