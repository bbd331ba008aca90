package upstreams

import (
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/upstreams/ownsecret"
)

// checkFormerKey rejects a document that would return an upstream to a key that a command has replaced. A rotation
// in release 0.8 stored the new key under another name, and left the former key in the credential that files declare.
func (h *Handlers) checkFormerKey(p *objects.Planner, old, next *record.Upstream) error {
	if old.Alias == "" || p.Spec.Patch || p.Reverts != "" {
		return nil
	}
	if err := checkFormerSecret(p, old, next); err != nil {
		return err
	}
	for _, pair := range displacedCredentials(p, old, next) {
		replaced, err := h.isFormerKey(p, old.Alias, pair)
		if err != nil {
			return err
		}
		if replaced {
			return fault.New(fault.Conflict, "it would return to the former key in credential %s, which a command has replaced with %s", pair.declared, pair.inUse).
				WithHint("to retain the key in use, replace the document of %s in the files with that of %s from mcpraft export --kind credential, "+
					"refer to %[2]s in the upstream, and apply with --adopt --prune; or give %[1]s the new key with value_file or value_env", pair.declared, pair.inUse)
		}
	}
	return nil
}

// checkFormerSecret is checkFormerKey for a key in the nodes' files, whose value can differ between the nodes.
func checkFormerSecret(p *objects.Planner, old, next *record.Upstream) error {
	returnsToSecret := old.SecretRef == "" && next.SecretRef != ""
	byCommand := ownsecret.Headers.Is(old.Alias, old.Credential) && p.Owners[credentialID(old.Credential)].Owner == ""
	if !returnsToSecret || !byCommand || !wasForcedInPlace(p, old, next) {
		return nil
	}
	return fault.New(fault.Conflict, "it would return to the former key in the secret %s, which a command has replaced with credential %s", next.SecretRef, old.Credential).
		WithHint("write the new key to the file of upstreams.secrets.%s on every node, and run: mcpraft upstreams set %s --secret %[1]s --force", next.SecretRef, old.Alias)
}

// wasForcedInPlace reports whether a command has overridden the files' upstream, and retained its server. A key for
// another server does not replace the declared key.
func wasForcedInPlace(p *objects.Planner, old, next *record.Upstream) bool {
	owned := p.Owners[record.ObjectID{Kind: record.KindUpstream, Name: old.Alias}]
	return owned.DriftAt != 0 && newDestination(next, old) == ""
}

// A displacement is a credential that an upstream uses, and the credential that a document puts in its place.
type displacement struct {
	inUse    string
	declared string
}

// displacedCredentials returns the changes from old to next that can undo a rotation.
func displacedCredentials(p *objects.Planner, old, next *record.Upstream) []displacement {
	var pairs []displacement
	for _, was := range old.References() {
		for _, now := range next.References() {
			if ownsecret.AreAlternatives(old.Alias, was.Name, now.Name) {
				pairs = append(pairs, displacement{was.Name, now.Name})
			}
		}
	}
	if wasForcedInPlace(p, old, next) {
		pairs = append(pairs,
			displacement{old.Credential, next.Credential},
			displacement{old.HeaderCredential, next.HeaderCredential},
			displacement{old.ClientCredential, next.ClientCredential})
	}
	return slices.DeleteFunc(pairs, func(pair displacement) bool {
		staysInUse := slices.Contains(next.References(), credentialID(pair.inUse))
		wasInUse := slices.Contains(old.References(), credentialID(pair.declared))
		return pair.declared == "" || staysInUse || wasInUse
	})
}

// isFormerKey reports whether a command has stored the credential in use, and the declared credential would bring
// back another value without the files stating it.
func (h *Handlers) isFormerKey(p *objects.Planner, alias string, pair displacement) (bool, error) {
	byCommand := ownsecret.IsAny(alias, pair.inUse) && p.Owners[credentialID(pair.inUse)].Owner == ""
	document := p.Declared[credentialID(pair.declared)]
	statesValue := document != nil && document.Secret != ""
	if !byCommand || statesValue {
		return false, nil
	}
	inUse, err := operation.Optional(p.Base.Credential(0, pair.inUse))
	if err != nil {
		return false, err
	}
	declared, err := operation.Optional(p.Base.Credential(0, pair.declared))
	if err != nil {
		return false, err
	}
	if inUse.Name == "" || declared.Name == "" || inUse.HasConnections() || declared.HasConnections() {
		return false, nil
	}
	current, err := h.valuesOf(&inUse)
	if err != nil {
		return false, err
	}
	former, err := h.valuesOf(&declared)
	if err != nil {
		return false, err
	}
	overlaps := false
	for name, value := range former {
		now, ok := current[name]
		if ok && now != value {
			return true, nil
		}
		overlaps = overlaps || ok
	}
	return !overlaps, nil
}

// valuesOf returns the secret values of c by header or variable. The secret of another kind has an empty name.
func (h *Handlers) valuesOf(c *record.Credential) (map[string]string, error) {
	if c.Kind == record.CredentialVariables {
		return h.Sealer.OpenVariables(c)
	}
	if len(c.Secret) == 0 {
		return nil, nil
	}
	secret, err := h.Keys.Open(record.PurposeCredential, []byte(c.Name), c.Secret)
	if err != nil {
		return nil, err
	}
	if c.Kind != record.CredentialHeader {
		return map[string]string{"": string(secret)}, nil
	}
	values := make(map[string]string)
	rest := string(secret)
	for _, name := range record.HeaderNames(c.Header) {
		var value string
		value, rest, _ = strings.Cut(rest, "\n")
		values[strings.ToLower(name)] = value
	}
	return values, nil
}
