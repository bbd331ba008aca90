package fsm

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// actionOffboard is the action of the change events of an offboarding.
const actionOffboard = "users.offboard"

// IsOffboarded reports whether the block of subject is an offboarding. It returns false without a block.
//
// Below OffboardingSince, an offboarding stored only a permanent block and a revocation. Such a pair counts
// as an offboarding, unless the change events show that other commands produced both. A restore is no such
// command, because it repeats an offboarding in the same form.
func (v *View) IsOffboarded(scope record.Scope, subject string) (bool, error) {
	var b record.Block
	found, err := v.read(tableBlock.textKey(scope, subject), &b)
	s, _ := record.ParseSubject(subject)
	if !found || err != nil || b.Kind != 0 || b.Until != 0 || s.Kind != record.SubjectUser {
		return b.Kind == record.BlockOffboarding, err
	}
	u, err := v.UserOrNew(scope, s.Principal())
	if err != nil || u.Revoked == 0 || u.Revoked == b.At || b.Reason == record.OffboardingReason {
		return u.Revoked != 0, err
	}
	var offboarded, blockExplained, revocationExplained bool
	var restored record.LogTime // the commands of a restore have its time
	for event, err := range v.Changes(scope, 0) {
		switch {
		case err != nil:
			return false, err
		case event.Origin.Action == ActionRestore:
			restored = event.At
		case event.On != onUser(u.Principal):
		case event.Origin.Action == actionOffboard:
			offboarded = true
		case tableID(event.Table) == tableBlock && event.After == nil:
			offboarded, revocationExplained = false, revocationExplained || event.At >= u.Revoked
		case tableID(event.Table) == tableBlock:
			blockExplained = event.At != restored && (blockExplained || event.Before == nil)
		case tableID(event.Table) == tableUser && event.At == u.Revoked:
			revocationExplained = true
		}
	}
	return offboarded || !blockExplained || !revocationExplained, nil
}

// secretHolders stores, by the hash of a declared token, the users of identity providers who can know its
// secret. It outlasts the token, because files can remove a token and declare its hash again.
var secretHolders table[[]record.Principal]

// OffboardingSince is the cluster version from which blocks have a kind, and end the browser sessions of
// API tokens and clients. From the same version, shared connections record their administrator.
const OffboardingSince = 5

// retainsPeopleSince is the cluster version from which a holder displaces a token before it displaces a person.
const retainsPeopleSince = 6

// retainHolders adds the earlier holders of a declared secret to the creators of k, so that a block of any of
// them stops k. It then records the holders of k.
func (t *tx) retainHolders(k *record.Token) {
	if !k.Declared || t.meta.ClusterVersion < OffboardingSince {
		return
	}
	key := append(tableSecretHolders.key(t.scope), k.Hash...)
	for _, p := range t.addHolders(key, append(slices.Clip(k.Creators), k.Principal)) {
		if p != k.Principal && !slices.Contains(k.Creators, p) { // at the limit, it displaces another creator
			i := slices.IndexFunc(k.Creators, func(c record.Principal) bool { return c.Issuer == record.TokenIssuer })
			if i >= 0 && len(k.Creators) == record.MaxTokenCreators && t.meta.ClusterVersion >= retainsPeopleSince {
				k.Creators = slices.Delete(slices.Clone(k.Creators), i, i+1)
			}
			k.Creators = append(k.Creators[max(0, len(k.Creators)+1-record.MaxTokenCreators):], p)
		}
	}
}

// addHolders adds users to the record under key, and returns all of its users.
func (t *tx) addHolders(key []byte, users []record.Principal) (holders []record.Principal) {
	stored, count := secretHolders.get(t, key), tableRevokedHashCount.key(t.scope)
	if stored != nil {
		holders = *stored
	}
	before := len(holders)
	for _, p := range users {
		if p.Issuer != record.TokenIssuer && p.Issuer != record.NodeIssuer && !slices.Contains(holders, p) && len(holders) < record.MaxTokenCreators {
			holders = append(holders, p)
		}
	}
	if len(holders) > before && (stored != nil || t.count(count) < maxRevokedHashes) {
		if t.put(key, t.encode(holders)); stored == nil {
			t.addCount(count, 1)
		}
	}
	return holders
}

// mergeSecretHolders carries holders forward, because a restore does not make them forget a secret.
func mergeSecretHolders(m *merging, own, later *[]record.Principal) {
	if later != nil && (own == nil || slices.ContainsFunc(*later, func(p record.Principal) bool { return !slices.Contains(*own, p) })) {
		m.preserve(Carried, "were recorded", func() error {
			m.t.addHolders(m.key, *later)
			return nil
		})
	}
}
