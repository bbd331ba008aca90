package policy

import (
	"cmp"
	"crypto/rand"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// editUpstream changes the stored settings of the upstream.
func (s *scenario) editUpstream(edit func(*scenario, *upstreamSpec)) {
	u, _, err := s.admin.Upstream(s.ctx, &adminapi.UpstreamRequest{ReadOptions: linearizable, Alias: s.alias})
	s.check(err)
	edit(s, &u.UpstreamSpec)
	s.putUpstream(u.UpstreamSpec, u.Revision)
}

func (s *scenario) move(u *upstreamSpec) {
	s.pointAt(u, movedSite)
	u.Weights = slices.Clone(s.topology.weights)
}

// replaceURL replaces only the URL that has the call.
func (s *scenario) replaceURL(u *upstreamSpec) {
	if i := slices.Index(u.FallbackURLs, s.siteInUse().url()); i >= 0 {
		u.FallbackURLs[i] = s.sites[movedSite].url()
	} else {
		u.URL = s.sites[movedSite].url()
	}
}

func (*scenario) disable(u *upstreamSpec) { u.Disabled = true }

func (*scenario) relabel(u *upstreamSpec) {
	u.Metadata, u.RequestTimeout = map[string]string{"owner": "sales"}, adminapi.DurationOf(20*time.Minute)
}

func (s *scenario) enlargePool(u *upstreamSpec) {
	if s.sharesProcesses() {
		u.Pool.Size++
	} else {
		u.Pool.Size += 100
	}
}

func (s *scenario) addURL(u *upstreamSpec) {
	u.FallbackURLs = append(u.FallbackURLs, s.sites[addedSite].url())
	if u.Weights != nil {
		u.Weights = append(u.Weights, 100)
	}
}

func (s *scenario) drainReplica(u *upstreamSpec) {
	u.Weights = slices.Repeat([]uint32{50}, 1+len(u.FallbackURLs))
	u.Weights[1+slices.Index(u.FallbackURLs, s.siteInUse().url())] = 0
}

// holdReplica changes the definitions of a replica. The new URL makes the nodes compare all replicas.
func (s *scenario) holdReplica(u *upstreamSpec) {
	s.sites[heldSite].differs.Store(true)
	s.addURL(u)
}

// siteInUse returns the site of the user's latest run, or the first site that accepts connections.
func (s *scenario) siteInUse() *site {
	first := s.sites[0]
	if s.topology.firstDown {
		first = s.sites[1]
	}
	return cmp.Or(s.latestSite.Load(), first)
}

func (s *scenario) failSite() {
	if s.inClient() {
		s.process.Load().detach()
	} else {
		s.siteInUse().fail()
	}
}

func (s *scenario) removeUpstream() {
	s.must(s.admin.RemoveUpstream(s.ctx, &adminapi.RemoveUpstreamRequest{Alias: s.alias}))
}

func (s *scenario) restartUpstream() {
	s.must(s.admin.RestartUpstream(s.ctx, &adminapi.RestartUpstreamRequest{Alias: s.alias}))
}

// rotateCredential stores a new shared secret. The server accepts all secrets.
func (s *scenario) rotateCredential() {
	credential := adminapi.NewCredential{Kind: "header", Header: "X-Secret", Secret: rand.Text()}
	current, _, _ := s.admin.Credential(s.ctx, &adminapi.CredentialRequest{ReadOptions: linearizable, Name: s.alias}) // none at first
	s.must(s.admin.PutCredential(s.ctx, &adminapi.PutCredentialRequest{IfMatch: current.Revision, Name: s.alias, NewCredential: credential}))
}
