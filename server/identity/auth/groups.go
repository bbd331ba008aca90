package auth

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// groups returns the groups in the claims of a valid token, sorted and without duplicates. wrong
// describes problems to fix at the issuer. absent describes missing claims, which can be
// intentional but explain why a group is missing. Neither causes the token to be rejected. If a group
// was omitted or cannot be read, groups has record.UnknownGroups.
func (v *verifier) groups(c claims) (groups, wrong, absent []string) {
	read := func(name, prefix, separator string) {
		switch values, problem, found := c.texts(name, separator); {
		case c.isDistributed(name):
			groups = append(groups, record.UnknownGroups)
			wrong = append(wrong, fmt.Sprintf("the issuer replaced the claim %s with a link, as it does for users in too many groups, "+
				"and the gateway does not follow the link: configure the issuer to include only the groups that are assigned to this application "+
				"(Entra ID: Token configuration, groups claim, Groups assigned to the application), or use its roles (claims.groups: roles)", name))
		case !found && problem == "":
			absent = append(absent, fmt.Sprintf("the token has no claim %s: configure the issuer to add it, or set a different claim in the node's configuration (claims)", name))
		default:
			var problems []string
			if problem != "" {
				problems = append(problems, problem)
				if raw, _ := c.find(name); string(raw) != "null" {
					groups = append(groups, record.UnknownGroups)
				}
			}
			for _, value := range values {
				if problem := v.invalidGroupReason(prefix, value); problem != "" {
					if problems = append(problems, problem); value != "" {
						groups = append(groups, record.UnknownGroups)
					}
					continue
				}
				groups = append(groups, strings.Clone(prefix+value)) // value can be a part of a long claim
			}
			if len(problems) > 0 {
				wrong = append(wrong, fmt.Sprintf("in the claim %s, %s%s", name, problems[0], andMore(len(problems)-1)))
			}
		}
	}
	if v.c.Groups != "" {
		read(v.c.Groups, "", v.c.GroupsSeparator)
	}
	groups = slices.DeleteFunc(groups, isMarker)
	ofClaim := len(groups)
	for _, name := range v.c.Claims {
		read(name, name+"=", "")
	}
	if v.c.HasDirectoryGroups() && len(v.c.Claims) > 0 && slices.Contains(groups, record.UnknownGroups) && !slices.Contains(groups[ofClaim:], record.UnknownGroups) {
		groups = append(groups, otherClaimsKnown)
	}
	if slices.ContainsFunc(v.c.Require, isClaimEntry) && v.awaitsGroups(v.c.Require, c) {
		groups = append(groups, needsLoginGroup)
	}
	slices.Sort(groups)
	groups = slices.Compact(groups)
	if len(groups) > exchange.MaxGroups {
		wrong = append(wrong, fmt.Sprintf("the token lists %d groups: of the groups named in grants, only the first %d by name apply", len(groups), exchange.MaxGroups))
	}
	return groups, wrong, absent
}

func andMore(n int) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(" (and %d more that are ignored)", n)
}

// invalidGroupReason returns the reason why value is not a valid group name, or "" if it is valid.
func (v *verifier) invalidGroupReason(prefix, value string) string {
	if err := record.ValidText("group", prefix+value, record.MaxPrincipal); err != nil || value == "" {
		return fmt.Sprintf("%.40q is not a valid group name: use 1 to %d bytes without control characters", value, record.MaxPrincipal-len(prefix))
	}
	if claim, _, ok := strings.Cut(value, "="); ok && prefix == "" && slices.Contains(v.c.Claims, claim) {
		return fmt.Sprintf("the group %.40q is ignored because it looks like a value of the claim %s: rename the group", value, claim)
	}
	return ""
}

// isDistributed reports whether the issuer replaced the named claim with a link: either an OpenID
// Connect distributed claim, or the marker that Entra ID uses when the token has no room for a
// link.
func (c claims) isDistributed(name string) bool {
	var links map[string]json.RawMessage
	_ = json.Unmarshal(c["_claim_names"], &links) // a value that is not an object has no links
	within := func(claim string) bool { return name == claim || c[name] == nil && strings.HasPrefix(name, claim+".") }
	for claim := range links {
		if within(claim) {
			return true
		}
	}
	return within("groups") && c["groups"] == nil && strings.EqualFold(strings.Trim(string(c["hasgroups"]), `"`), "true")
}

// retained is the prefix of a stored group that only an earlier credential has listed. The group restricts and
// never grants; to earlier releases, it is a group that no rule names. The prefix alone states that an ID-JAG
// added record.UnknownGroups to complete groups.
const retained = "mcpraft:retained:"

func areUnknown(groups []string) bool {
	return slices.Contains(groups, record.UnknownGroups) && !slices.Contains(groups, retained)
}

// namesIn returns the current and the retained groups in stored, without markers.
func namesIn(stored []string) (names []string) {
	for _, entry := range stored {
		if name := strings.TrimPrefix(entry, retained); name != "" && name != record.UnknownGroups && !isMarker(name) {
			names = append(names, name)
		}
	}
	return names
}

// groupsToStore returns the claimed groups of g, and the groups in seen that g retains because it omits their
// claim.
func (b Binder) groupsToStore(g *grant, u *record.User, seen *record.Presence) []string {
	groups, i := slices.Clone(g.caller.Claims()), b.Issuer(g.caller.Principal.Issuer)
	known, unknown := namesIn(groups), areUnknown(groups)
	if i == nil || !unknown && !g.issued.session && !g.issued.lacksGroups {
		return groups
	}
	claimOf := func(group string) string { // "" is the groups claim
		if claim, _, _ := strings.Cut(group, "="); i.IsClaimValue(group) {
			return claim
		}
		return ""
	}
	isPartial := unknown && g.issued.idJAG
	if isPartial && hasStoredGroups(u, seen) && !areUnknown(seen.Groups) {
		groups = append(groups, retained)
	}
	for _, group := range namesIn(seen.Groups) {
		if claim := claimOf(group); (claim == "" || isPartial) && !slices.ContainsFunc(known, func(other string) bool { return claimOf(other) == claim }) {
			groups = append(groups, retained+group)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}
