package server

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/credential"
)

// buildCredentials creates the store of upstream credentials. Token endpoints are subject to the
// same address and proxy rules as upstreams.
func (s *dataPlane) buildCredentials(self record.Principal) {
	s.credentials = credential.New(required(credential.Config{
		Replica:    s.node,
		Sealer:     s.auth.Keys(),
		Actor:      self,
		Node:       s.c.Node.Node,
		Process:    s.node.Status().Process,
		Transport:  s.transport(),
		Registerer: s.registry,
		Logger:     s.log,
	}))
	s.node.Watch(s.credentials.Changed)
	s.node.Duty("credentials", s.credentials.Reseal)
}

// renewCertificates makes upstreams reconnect after their client certificate is replaced.
func (s *dataPlane) renewCertificates(changes []fsm.Change) {
	for _, c := range changes {
		switch c.Noun {
		case fsm.ChangedCredential:
			s.upstreams.CredentialChanged(c.Key)
		case fsm.ChangedAll:
			s.upstreams.CredentialChanged("")
		}
	}
}

// upstreamCredentials adapts the credential store to the interface of package upstream.
type upstreamCredentials struct{ c *credential.Credentials }

func (s upstreamCredentials) Get(ctx context.Context, name string) (header, value string, err error) {
	h, err := s.c.Get(ctx, name)
	return h.Name, h.Value, err
}

func (s upstreamCredentials) Refused(name, header, value string) bool {
	return s.c.Refused(name, credential.Header{Name: header, Value: value})
}
