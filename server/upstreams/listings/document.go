package listings

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	apiv0 "github.com/modelcontextprotocol/registry/pkg/api/v0"
	"github.com/modelcontextprotocol/registry/pkg/model"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// Limits of the registry's schema.
const (
	maxName    = 200
	maxVersion = 255
)

var (
	namePattern = regexp.MustCompile(`^[a-zA-Z0-9.-]+/[a-zA-Z0-9._-]+$`)
	urlPattern  = regexp.MustCompile(`^(https?://|\{)\S+$`) // a variable can supply the scheme
)

// parseDocument returns the members of d that the current schema defines.
func parseDocument(d record.ServerDocument) (server apiv0.ServerJSON, err error) {
	if err := json.Unmarshal([]byte(d), &server); err != nil {
		return server, invalidDocument("%v", err)
	}
	server.Schema = model.CurrentSchemaURL
	return server, nil
}

func invalidDocument(format string, args ...any) error {
	return fault.New(fault.Invalid, "invalid document: "+format, args...).WithHint("use a server.json file of schema version %s", model.CurrentSchemaVersion)
}

// CheckDocument checks the members that clients rely on, because one bad entry can make a client
// discard a whole page. It also rejects secrets. The empty document is valid.
func CheckDocument(d record.ServerDocument) error {
	if d == "" {
		return nil
	}
	s, err := parseDocument(d)
	switch {
	case err != nil:
		return err
	case len(s.Name) > maxName || !namePattern.MatchString(s.Name):
		return invalidDocument("name must have the form com.example/server, in at most %d characters", maxName)
	case isFloating(s.Version) || record.ValidText("version", s.Version, maxVersion) != nil:
		return invalidDocument("version must be one exact version, such as 1.4.2")
	case s.Description == "":
		return invalidDocument("description is missing")
	case max(utf8.RuneCountInString(s.Title), utf8.RuneCountInString(s.Description)) > record.MaxListingText:
		return invalidDocument("title and description must each have at most %d characters", record.MaxListingText)
	case slices.ContainsFunc(s.Remotes, func(t model.Transport) bool { return !isRemote(t) }):
		return invalidDocument("each remote must have an HTTP or HTTPS url, and the type streamable-http or sse")
	}
	for _, p := range s.Packages {
		err = cmp.Or(err, checkPackage(&p))
	}
	return cmp.Or(err, checkSecrets(&s))
}

func checkPackage(p *model.Package) error {
	if p.RegistryType == "" || p.Identifier == "" {
		return invalidDocument("each package must have a registryType and an identifier")
	}
	if p.Transport.Type != model.TransportTypeStdio && !isRemote(p.Transport) {
		return invalidDocument("the transport of package %.80q must be stdio, or streamable-http or sse with a url", p.Identifier)
	}
	if isFloating(p.Version) {
		return invalidDocument("the version of package %.80q must be one exact version, such as 1.4.2", p.Identifier)
	}
	for _, a := range slices.Concat(p.RuntimeArguments, p.PackageArguments) {
		if a.Type != model.ArgumentTypePositional && (a.Type != model.ArgumentTypeNamed || a.Name == "") {
			return invalidDocument("each argument of package %.80q must have the type positional, or the type named and a name", p.Identifier)
		}
	}
	return nil
}

// isFloating reports whether version is latest or a range.
func isFloating(version string) bool {
	return version == latest || strings.ContainsAny(version, "^~<>=*| ")
}

func isRemote(t model.Transport) bool {
	return urlPattern.MatchString(t.URL) && (t.Type == model.TransportTypeStreamableHTTP || t.Type == model.TransportTypeSSE)
}
