package ratelimit

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/policy/condition"
)

// A Call describes a client's use of one tool, prompt or resource.
type Call struct {
	Caller *exchange.Caller
	On     record.Pattern // the target, by its name at the upstream
	Via    string         // virtual server that the client uses; "" if none

	Arrived time.Time // start of the wait that a limit allows; zero if the call cannot wait
}

// A rule is a record.Limit with its subjects and resources parsed for matching.
type rule struct {
	record.Limit
	subjects  []record.Subject
	resources []record.Pattern
}

func newRule(l record.Limit) *rule {
	r := &rule{Limit: l}
	for _, text := range l.Subjects {
		if s, err := record.ParseSubject(text); err == nil {
			r.subjects = append(r.subjects, s)
		}
	}
	for _, text := range l.Resources {
		if p, err := record.ParseResource(text); err == nil {
			r.resources = append(r.resources, p)
		}
	}
	return r
}

// appliesTo reports whether r applies to c. For a tool call, tool holds the tool's names.
func (r *rule) appliesTo(c *Call, tool record.ToolName) bool {
	return (len(r.Subjects) == 0 || c.Caller.Match(r.subjects...) != exchange.No) &&
		(len(r.Resources) == 0 || slices.ContainsFunc(r.resources, func(p record.Pattern) bool { return condition.Covers(p, c.On, tool, c.Via) }))
}

// methodJWT equals auth.MethodJWT.
const methodJWT = "jwt"

// countOf returns the key of the count of r that c uses, built from the dimensions in r.Per.
// Caller-controlled values cannot make two keys collide.
func (r *rule) countOf(c *Call) string {
	var parts []string
	for _, per := range [...]string{record.PerUser, record.PerClient, record.PerServer, record.PerTool} {
		if !slices.Contains(r.Per, per) {
			continue
		}
		var text string
		switch per {
		case record.PerUser:
			// An API token that inherits the limit shares the count of its creator.
			text = record.UserOf(cmp.Or(c.Caller.Restricted(r.subjects...), c.Caller).Principal).String()
		case record.PerClient:
			text = record.Subject{Kind: record.SubjectClient, Issuer: c.Caller.Principal.Issuer, Name: clientOf(c.Caller)}.String()
		case record.PerServer:
			text = record.Pattern{What: record.PatternServer, Name: c.On.Server}.String()
		case record.PerTool:
			on := c.On
			if on.What == record.PatternResource {
				on.Name = record.Plain(on.Name)
			}
			text = on.String()
		}
		parts = append(parts, escape(text))
	}
	count := strings.Join(parts, " ")
	if len(count) > record.MaxUsageKey { // for example, a long URI
		sum := sha256.Sum256([]byte(count))
		count = strings.ToValidUTF8(count[:record.MaxUsageKey/2], "") + "…" + hex.EncodeToString(sum[:])
	}
	return count
}

// clientOf returns the OAuth client ID of a JWT caller. For an API token, the principal's subject
// serves as the client.
func clientOf(c *exchange.Caller) string {
	if c.Method == methodJWT {
		return c.ClientID
	}
	return c.Principal.Subject
}

// escape percent-encodes the characters that would split a key part or make it unprintable.
func escape(part string) string {
	special := func(r rune) bool { return r == ' ' || r == '%' || r == utf8.RuneError || unicode.IsControl(r) }
	if !strings.ContainsFunc(part, special) {
		return part
	}
	var out strings.Builder
	for i, r := range part {
		_, size := utf8.DecodeRuneInString(part[i:])
		if !special(r) {
			out.WriteRune(r)
			continue
		}
		for _, b := range []byte(part[i : i+size]) {
			fmt.Fprintf(&out, "%%%02X", b)
		}
	}
	return out.String()
}

// A Use reports the usage of one count of a limit.
type Use struct {
	Of    []string `cbor:"1,keyasint,omitempty"` // key parts by Per (user:…, client:…, server/…, tool/…); empty if no Per
	Used  uint64   `cbor:"2,keyasint,omitempty"`
	Left  uint64   `cbor:"3,keyasint,omitempty"`
	Reset uint64   `cbor:"4,keyasint,omitempty"` // ms until more calls are available or the bucket is full

	Waiting uint64 `cbor:"5,keyasint,omitempty"` // calls in the queues of the count
}

// partsOf splits and unescapes a key from countOf.
func partsOf(count string) []string {
	if count == "" {
		return nil
	}
	parts := strings.Split(count, " ")
	for i, part := range parts {
		if plain, err := url.PathUnescape(part); err == nil {
			parts[i] = plain
		}
	}
	return parts
}
