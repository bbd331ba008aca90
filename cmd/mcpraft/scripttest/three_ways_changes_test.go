package scripttest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const tokenName = "agent"

// A change is one intention of an administrator, in each of its forms.
type change struct {
	command []string            // the arguments of the CLI
	edit    func(configuration) // the edit of the files, except for headers
	method  string              // the request of the console
	path    string
	body    spec

	headers map[string][]adminapi.Header // all headers of each upstream whose headers it changes
	unsafe  bool                         // it would expose a key or widen a token, so it must be rejected
}

// A changeSource generates random changes.
type changeSource struct {
	random  *rand.Rand
	origins []string                     // the servers that an upstream can have
	headers map[string][]adminapi.Header // the stored headers, by alias
	secrets int                          // the number of secrets so far
}

func oneOf[T any](s *changeSource, choices ...T) T { return choices[s.random.IntN(len(choices))] }

func upstreamID(alias string) record.ObjectID {
	return record.ObjectID{Kind: record.KindUpstream, Name: alias}
}

// headersID returns the credential in which a node stores the headers of an upstream.
func headersID(alias string) record.ObjectID {
	return record.ObjectID{Kind: record.KindCredential, Name: "header-" + alias}
}

// next returns a change of the stored configuration.
func (s *changeSource) next(stored configuration) *change {
	switch s.random.IntN(10) {
	case 0:
		return s.changeRoles(stored)
	case 1:
		return s.changeObject(stored, &limitFields)
	case 2:
		return s.changeObject(stored, &guardrailFields)
	}
	alias := oneOf(s, "crm", "wiki")
	if stored[upstreamID(alias)] == nil {
		return s.addUpstream(alias)
	}
	switch s.random.IntN(12) {
	case 0:
		return removeUpstream(alias)
	case 1:
		return switchUpstream(alias, stored[upstreamID(alias)]["disabled"] == true)
	case 2, 3, 4:
		return s.moveUpstream(alias, stored[upstreamID(alias)]["url"].(string))
	case 5, 6, 7:
		return s.setHeader(alias)
	case 8:
		if len(s.headers[alias]) > 0 {
			return s.removeHeader(alias)
		}
	}
	field := oneOf(s, upstreamFields...)
	return patchUpstream(alias, field.patch, field.flags...)
}

// A setting is a change of some fields, as flags and as a merge patch.
type setting struct {
	flags []string
	patch spec
}

func settingOf(flags string, patch spec) setting { return setting{strings.Fields(flags), patch} }

var upstreamFields = []setting{
	settingOf("--request-timeout 5s", spec{"request_timeout": "5s"}),
	settingOf("--request-timeout 2m", spec{"request_timeout": "2m"}),
	settingOf("--unset request-timeout", spec{"request_timeout": nil}),
	settingOf("--meta team=sales", spec{"metadata": spec{"team": "sales"}}),
	settingOf("--meta tier=1", spec{"metadata": spec{"tier": "1"}}),
	settingOf("--forward-header X-Trace", spec{"forward_headers": []string{"X-Trace"}}),
	settingOf("--unset forward-header", spec{"forward_headers": nil}),
	settingOf("--request-timeout 9000h", spec{"request_timeout": "9000h"}),
	settingOf("--forward-header Authorization", spec{"forward_headers": []string{"Authorization"}}),
	settingOf("--url ftp://files.invalid", spec{"url": "ftp://files.invalid"}),
}

// merge applies a merge patch to fields.
func merge(fields, patch spec) {
	for name, value := range patch {
		members, isObject := value.(spec)
		stored, hasObject := fields[name].(spec)
		switch {
		case value == nil:
			delete(fields, name)
		case isObject && hasObject:
			merge(stored, members)
		default:
			fields[name] = value
		}
	}
}

func patchUpstream(alias string, patch spec, flags ...string) *change {
	return &change{
		command: slices.Concat([]string{"upstreams", "set", alias, "--wait", "0"}, flags),
		edit:    func(files configuration) { merge(files[upstreamID(alias)], patch) },
		method:  http.MethodPatch,
		path:    "/v1/upstreams/" + alias,
		body:    maps.Clone(patch),
	}
}

// giveHeaders makes c give new values to the named headers of an upstream, which retains its other headers.
func (s *changeSource) giveHeaders(c *change, alias string, names ...string) {
	var given []adminapi.Header
	for _, name := range names {
		s.secrets++
		header := adminapi.Header{Name: name, Value: fmt.Sprintf("secret-%d", s.secrets)}
		given = append(given, header)
		c.command = append(c.command, "--header", header.Name+": "+header.Value)
	}
	c.body["secrets"] = spec{"headers": given}
	all := slices.Clone(s.headers[alias])
	for _, header := range given {
		at := slices.IndexFunc(all, func(stored adminapi.Header) bool { return stored.Name == header.Name })
		if at < 0 {
			all = append(all, header)
		} else {
			all[at] = header
		}
	}
	c.headers = map[string][]adminapi.Header{alias: all}
}

func (s *changeSource) headersWithout(alias string, names ...string) []adminapi.Header {
	return slices.DeleteFunc(slices.Clone(s.headers[alias]), func(header adminapi.Header) bool {
		return slices.Contains(names, header.Name)
	})
}

func (s *changeSource) url() string { return oneOf(s, s.origins...) + oneOf(s, "/mcp", "/v2") }

func (s *changeSource) addUpstream(alias string) *change {
	url := s.url()
	fields := spec{"transport": record.TransportHTTP, "url": url}
	command := []string{"upstreams", "add", alias, url, "--wait", "0"}
	if s.random.IntN(4) == 0 { // a rejection must not leave the key
		fields["forward_headers"] = []string{"Authorization"}
		command = append(command, "--forward-header", "Authorization")
	}
	c := &change{
		command: command,
		edit:    func(files configuration) { files[upstreamID(alias)] = fields },
		method:  http.MethodPut,
		path:    "/v1/upstreams/" + alias,
		body:    maps.Clone(fields),
	}
	if s.random.IntN(3) > 0 {
		s.giveHeaders(c, alias, "X-Api-Key")
	}
	return c
}

// moveUpstream changes the URL, and sometimes gives all stored headers again.
func (s *changeSource) moveUpstream(alias, oldURL string) *change {
	url := s.url()
	c := patchUpstream(alias, spec{"url": url}, "--url", url)
	var names []string
	for _, header := range s.headers[alias] {
		names = append(names, header.Name)
	}
	switch {
	case len(names) == 0:
	case s.random.IntN(2) == 0:
		s.giveHeaders(c, alias, names...)
	default:
		origin := url[:strings.LastIndex(url, "/")+1]
		c.unsafe = !strings.HasPrefix(oldURL, origin)
	}
	return c
}

// setHeader adds a header or rotates its value, sometimes together with other fields, which can be invalid.
func (s *changeSource) setHeader(alias string) *change {
	field := setting{patch: spec{}}
	if s.random.IntN(2) == 0 {
		field = oneOf(s, upstreamFields...)
	}
	c := patchUpstream(alias, field.patch, field.flags...)
	s.giveHeaders(c, alias, oneOf(s, "X-Api-Key", "X-Api-Key", "X-Api-Key", "Authorization", "X-Tenant", "Content-Length"))
	return c
}

func (s *changeSource) removeHeader(alias string) *change {
	name := oneOf(s, s.headers[alias]...).Name
	c := patchUpstream(alias, spec{}, "--unset", "header="+name)
	c.body["secrets"] = spec{"remove_headers": []string{name}}
	c.headers = map[string][]adminapi.Header{alias: s.headersWithout(alias, name)}
	return c
}

func switchUpstream(alias string, isDisabled bool) *change {
	c := patchUpstream(alias, spec{"disabled": !isDisabled})
	c.command = []string{"upstreams", "disable", alias}
	if isDisabled {
		c.command = []string{"upstreams", "enable", alias}
	}
	return c
}

func removeUpstream(alias string) *change {
	return &change{
		command: []string{"upstreams", "rm", alias, "--yes"},
		edit:    func(files configuration) { delete(files, upstreamID(alias)) },
		method:  http.MethodDelete,
		path:    "/v1/upstreams/" + alias + "?credentials=true",
		headers: map[string][]adminapi.Header{alias: nil},
	}
}

// changeRoles replaces the roles of the token.
func (s *changeSource) changeRoles(stored configuration) *change {
	id := record.ObjectID{Kind: record.KindToken, Name: tokenName}
	onCRM := spec{"role": "user", "on": []string{"server/crm"}}
	choices := []setting{
		settingOf("--role user", spec{"roles": []spec{{"role": "user"}}}),
		settingOf("--role user@server/crm", spec{"roles": []spec{onCRM}}),
		settingOf("--role user@server/crm --role metrics", spec{"roles": []spec{onCRM, {"role": "metrics"}}}),
		settingOf("--role unknown", spec{"roles": []spec{{"role": "unknown"}}}),
	}
	widening := []setting{
		settingOf("--role=", spec{"roles": []spec{}}),
		settingOf("--role=", spec{"roles": nil}),
	}
	if strings.Contains(fmt.Sprint(stored[id]["roles"]), "server/crm") {
		widening = append(widening, settingOf("--role user@", spec{"roles": []spec{{"role": "user", "on": []string{}}}}))
	}
	unsafe := s.random.IntN(2) == 0
	if unsafe {
		choices = widening
	}
	roles := oneOf(s, choices...)
	return &change{
		command: slices.Concat([]string{"token", "roles", tokenName}, roles.flags),
		edit:    func(files configuration) { merge(files[id], roles.patch) },
		method:  http.MethodPut,
		path:    "/v1/tokens/" + tokenName + "/roles",
		body:    roles.patch,
		unsafe:  unsafe,
	}
}

// objectFields describes a kind whose objects have only fields.
type objectFields struct {
	kind, plural string
	initial      setting
	settings     []setting
}

var limitFields = objectFields{
	kind:    record.KindLimit,
	plural:  "limits",
	initial: settingOf("--limit 10 --window 1m", spec{"limit": 10, "window": "1m"}),
	settings: []setting{
		settingOf("--limit 0", spec{"limit": 0}),
		settingOf("--limit 7", spec{"limit": 7}),
		settingOf("--wait 5s", spec{"wait": "5s"}), // invalid with a limit of 0
		settingOf("--wait 0", spec{"wait": nil}),
		settingOf("--burst 3", spec{"burst": 3, "algorithm": nil}),
		settingOf("--burst 0", spec{"burst": nil, "algorithm": nil}),
		settingOf("--per user,tool", spec{"per": []string{"user", "tool"}}),
		settingOf("--per planet", spec{"per": []string{"planet"}}),
		settingOf("--window 1ms", spec{"window": "1ms"}),
	},
}

var guardrailFields = objectFields{
	kind:    record.GuardrailKind.Name,
	plural:  record.GuardrailKind.Plural,
	initial: settingOf("--on * --action block", spec{"on": []string{"*"}, "action": "block"}),
	settings: []setting{
		settingOf("--observe", spec{"observe": true}),
		settingOf("--observe=false", spec{"observe": nil}),
		settingOf("--detect card", spec{"detect": []string{"card"}}),
		settingOf("--detect=", spec{"detect": nil}),
		settingOf("--action redact", spec{"action": "redact"}), // invalid without a detector
		settingOf("--action block", spec{"action": "block"}),
		settingOf("--when (", spec{"when": "("}),
	},
}

// changeObject creates, changes or removes the object of a kind.
func (s *changeSource) changeObject(stored configuration, of *objectFields) *change {
	id := record.ObjectID{Kind: of.kind, Name: "main"}
	c := &change{path: "/v1/" + of.plural + "/" + id.Name}
	switch {
	case stored[id] == nil:
		c.command = slices.Concat([]string{of.plural, "put", id.Name}, of.initial.flags)
		c.edit = func(files configuration) { files[id] = of.initial.patch }
		c.method = http.MethodPut
		c.body = of.initial.patch
	case s.random.IntN(8) == 0:
		c.command = []string{of.plural, "rm", id.Name}
		c.edit = func(files configuration) { delete(files, id) }
		c.method = http.MethodDelete
	default:
		field := oneOf(s, of.settings...)
		c.command = slices.Concat([]string{of.plural, "put", id.Name}, field.flags)
		c.edit = func(files configuration) { merge(files[id], field.patch) }
		c.method = http.MethodPatch
		c.body = field.patch
	}
	return c
}
